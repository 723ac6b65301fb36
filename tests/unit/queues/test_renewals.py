"""A session that is kept beside its stream."""

from logd.queues.sessions import GRACE_MS, Session, Sessions


def test_only_the_attached_stream_renews_its_session():
    sessions, session = Sessions(), Session(7, 2, 30_000, 30_000, attached=True)
    sessions.add(session)
    assert not sessions.renew(8, 2, 20_000)
    assert not sessions.renew(7, 1, 20_000)
    assert sessions.renew(7, 2, 20_000)
    assert sessions.overdue(40_000) == []
    sessions.detach(session, 40_000, broken=True)
    assert not sessions.renew(7, 2, 41_000)
    assert sessions.overdue(40_000 + GRACE_MS) == [session]
