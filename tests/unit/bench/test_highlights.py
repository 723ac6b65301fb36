"""The five results of the performance page follow the published tables."""

import pytest

from bench import highlights
from bench.interpreters import ROOT
from bench.publish import with_highlights, with_small_requests
from tests.unit.bench.pages import DETAILS, MANUAL


def test_the_page_quotes_all_five_results_from_the_tables():
    manual = (ROOT / MANUAL).read_text()
    assert manual == with_highlights(manual, (ROOT / DETAILS).read_text())
    assert "did not measure" not in manual


def test_the_readme_quotes_the_table_of_small_requests():
    readme = (ROOT / "README.md").read_text()
    assert readme == with_small_requests(readme, (ROOT / DETAILS).read_text())
    assert "did not measure" not in readme


@pytest.mark.parametrize(
    ("cell", "words"),
    [
        ("**1 987** (1 + 2)", "pika: logd leads.** A quorum queue takes 2 000 messages"),
        ("**500**", "pika: RabbitMQ leads."),
        ("**1 050**", "pika: about equal."),
        ("**2 000** §", "1 000 on RabbitMQ. The table has a caveat"),
        ("", "pika.** The last run did not measure"),
    ],
)
def test_the_verdict_follows_the_figures(cell, words):
    head = "commit `abc`\n\n| Messages a second | in: logd | RabbitMQ |\n"
    block = f"{head}| pika, one node | {cell} | **1 000** |\n"
    text = highlights.render(lambda name: block if name == "amqp" else "")
    assert words in text
    assert "#rabbitmqs-clients), commit `abc`" in text


@pytest.mark.parametrize(("ours", "verdict"), [(2000, "undecided"), (500, "RabbitMQ leads")])
def test_a_marked_peer_shows_no_lead_of_logd(ours, verdict):
    head = "| Messages a second | in: logd | RabbitMQ |\n"
    block = f"{head}| pika, one node | **{ours}** | **1 000** ¶ |\n"
    assert f"pika: {verdict}." in highlights.render(lambda name: block if name == "amqp" else "")
