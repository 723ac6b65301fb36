"""The `topic_defaults` of a new cluster do not shorten the life of restored records."""

import pytest

from logd.backups.defaults import kept_settings, notes_on_defaults
from logd.testing import run
from tests.integration.backup.rig import image_of, new_cluster
from tests.support.simulated_backups import SimulatedBackups


@pytest.mark.parametrize("whole", [True, False])
def test_both_restores_keep_the_retention_that_was_in_force(backups, whole):
    async def scenario(old):
        await old.create_topic("t")
        await backups.create(old)
        async with new_cluster(config={"topic_defaults.retention.bytes": "1MiB"}) as new:
            await (backups.restore(new) if whole else backups.restore_topic(new, "t"))
            config = image_of(new).topic_named("t").config
            assert config == {"retention.ms": "-1", "retention.bytes": "-1"}
        assert any("t gets retention.ms=-1" in note for note in backups.notes)

    run(scenario, nodes=3 if whole else 1, config={"topic_defaults.retention.ms": "-1"})


@pytest.mark.parametrize(
    ("saved", "here", "given", "kept"),
    [
        ([{"retention.ms": "1h"}], [{}], {}, {}),
        ([{}], [{}, {"retention.ms": "1h"}], {}, {"retention.ms": "604800000"}),
        ([{}, {"retention.ms": "-1"}], [{}], {}, {"retention.ms": "-1"}),
        ([{"retention.ms": "-1"}], [{}], {"retention.ms": "5"}, {}),
        ([{"cleanup.policy": "compact"}], [{}], {}, {"cleanup.policy": "compact"}),
        ([{}], [{"cleanup.policy": "compact"}], {}, {"cleanup.policy": "delete"}),
        ([{"of.a.later.release": "1"}], [{}], {}, {}),
        ([], [{"retention.ms": "1h"}], {}, {}),
    ],
)
def test_only_what_would_remove_records_is_set(saved, here, given, kept):
    backup = SimulatedBackups().run()._replace(topic_defaults=saved)
    assert kept_settings(backup, backup.image.topic_named("t"), here, len, given) == kept


def test_other_differences_and_unknown_defaults_are_named():
    backup = SimulatedBackups().run()
    assert notes_on_defaults(backup, [{}]) == []
    notes = notes_on_defaults(backup, [{"validate": "records"}])
    assert notes == ["topic_defaults.validate was header, and is records here"]
    (note,) = notes_on_defaults(backup._replace(topic_defaults=()), [{}])
    assert "saved no topic_defaults" in note
