"""The results of a search for a key offer to erase it."""

from logd_client.aio import Producer

from logd.console.topics import erasing
from tests.integration.console.test_exact_answers import agree
from tests.support.console import assert_inert, press, text_of
from tests.support.quorum import PATIENCE_S

KEY = "<b>ann</b>"


async def test_the_preview_counts_by_partition_and_the_answer_says_what_is_left(
    console, monkeypatch
):
    await console.admin.create_topic("t", partitions=2, config={"file.delete.delay.ms": 100})
    async with Producer(console.address) as producer:
        for key, partition in ((KEY, 0), ("bob", 0), (KEY, 1), (KEY, 1)):
            await producer.send_and_wait("t", b"v", key=key.encode(), partition=partition)
    assert "Erase this key" not in text_of(await console.get("/topics/t"))
    results = await console.get("/topics/t", key=KEY, partition=0)
    question = await press(console, results, "/erase")
    assert_inert(question)
    assert "3 records from t for good: 1 in partition 0, 2 in partition 1" in text_of(question)
    assert await console.admin.list_erasures("t") == []

    monkeypatch.setattr(erasing, "_WAIT_S", 0)
    answer = text_of(await agree(console, question))
    assert "Not finished yet" in answer and "logd topic erase t --wait" in answer
    monkeypatch.setattr(erasing, "_WAIT_S", PATIENCE_S)
    done = await agree(console, await press(console, results, "/erase"))
    assert "Erased the key. Not reached: earlier backups" in text_of(done)
    assert "No record matches" in text_of(await console.get("/topics/t", key=KEY))
    assert "bob" in text_of(done)
