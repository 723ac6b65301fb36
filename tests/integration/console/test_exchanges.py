"""The page of exchanges, over HTTP on a real node."""

from itertools import pairwise

from logd_client import BindingInfo, ExchangeInfo

from logd.console.exchanges.drawing import Edge, draw
from logd.model.topology import Binding
from tests.support.console import HOSTILE, assert_inert, tags_of, text_of
from tests.support.rights import ROOT

NAME = "<img src=x onerror=a>\"'/%2F"


async def declare(console, *keys):
    service = console.node.services.topology
    owner = service.new_owner()
    await service.declare_exchange(ROOT, "rest", "fanout")
    await service.declare_exchange(ROOT, NAME, "topic", arguments={"alternate-exchange": "rest"})
    for queue in (NAME, "lost"):
        await service.declare_queue(ROOT, owner, queue, durable=True)
    await service.bind(ROOT, owner, Binding("rest", "lost", ""))
    for key in keys:
        await service.bind(ROOT, owner, Binding(NAME, NAME, key))


def lit(page):
    return [each["class"] for each in tags_of(page, "g") if " lit" in each["class"]]


async def test_a_key_is_tried_and_published(console):
    assert "No bindings yet" in text_of(await console.get("/exchanges"))
    await declare(console, "*.paid", HOSTILE)
    page = await console.get("/exchanges")
    assert f"{NAME} *.paid {NAME} queue" in text_of(page)
    tried = await console.get("/exchanges", exchange=NAME, key="eu.paid")
    assert f"It goes to 1 queue {NAME} logd exchange route '{NAME[:20]}" in text_of(tried)
    assert f"*.paid {NAME} queue matches" in text_of(tried)
    assert (text_of(tried).count("matches"), len(lit(tried))) == (1, 3)
    other = await console.get("/exchanges", exchange=NAME, key="other")
    assert "exchanges-edge lit alternate" in lit(other)
    sent = await console.post("/exchanges/publish", exchange=NAME, key="eu.paid", body="a\r\nb")
    assert "Published the message to 1 queue. logd exchange publish" in text_of(sent)
    assert [job.record.value async for job in console.admin.queue(NAME).jobs("waiting")] == [
        b"a\nb"
    ]
    (link, *_) = [each["href"] for each in tags_of(page, "a") if "/queues/%3C" in each["href"]]
    queue = await console.get(link)
    added = await console.post(f"{link}/add", task="t")
    for each in (page, tried, sent, queue, added):
        assert_inert(each)
        assert each.status_code == 200, each.url
    for status, form in [
        (404, {"exchange": "nope"}),
        (409, {"exchange": "amq.topic"}),
        (400, {"exchange": NAME, "headers": "[]"}),
        (400, {"exchange": NAME, "key": "k" * 256}),
    ]:
        assert (await console.post("/exchanges/publish", **form)).status_code == status
    assert (await console.get("/exchanges", exchange="nope")).status_code == 404


async def test_bindings_are_paged(console):
    await declare(console, *(f"key{n}" for n in range(31)))
    pages = [await console.get("/exchanges", page=number) for number in (1, 2)]
    edges = [[g for g in tags_of(page, "g") if "edge" in g["class"]] for page in pages]
    assert list(map(len, edges)) == [30, 3]


def test_no_two_boxes_overlap():
    sources = [ExchangeInfo(name, "topic", True, False, False, None, 3) for name in "abc"]
    edges = [Edge(each, BindingInfo(name, "queue", "", {})) for each in sources for name in "xxy"]
    edges.insert(3, Edge(sources[0], BindingInfo("z", "queue", "", {})))
    drawing = draw(edges)
    for column in (drawing.sources, drawing.targets):
        ys = [-23, *sorted(column.values()), drawing.height + 23]
        assert all(below - above >= 46 for above, below in pairwise(ys))
