"""Twenty clients register schemas over HTTP at three nodes, while the controller is killed."""

from __future__ import annotations

import http.client
import json
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import count, pairwise

import pytest

from tests.support.nodes import free_port
from tests.support.quorum import PATIENCE_S, RealCluster, wait_for

pytestmark = pytest.mark.acceptance

CLIENTS = 20
SUBJECTS = ("a-value", "b-value", "c-value")
#: So many new answers show that the clients are at work.
BUSY = 30
DEFAULTS = {"int": 0, "string": ""}


def order(fields):
    """Two such schemas are compatible unless they give one field different types."""
    listed = [{"name": n, "type": kind, "default": DEFAULTS[kind]} for n, kind in fields.items()]
    return {"type": "record", "name": "Order", "fields": listed}


def clash(one, other):
    types = {field["name"]: field["type"] for field in one["fields"]}
    return any(
        types.get(field["name"], field["type"]) != field["type"] for field in other["fields"]
    )


def ask(port, method, target, body=None):
    """Status and body; status 0 if the node does not answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    try:
        connection.request(
            method, target, body and json.dumps(body), {"Content-Type": "application/json"}
        )
        response = connection.getresponse()
        return response.status, json.load(response)
    except (OSError, http.client.HTTPException):
        return 0, None
    finally:
        connection.close()


def get(port, target):
    status, body = ask(port, "GET", target)
    assert status == 200, (target, status, body)
    return body


class Clients:
    """Those that have seen the same latest version name the same field, each with its own type."""

    def __init__(self, ports):
        self.ports, self.done = ports, threading.Event()
        #: Subject, id and schema of each registration that was answered.
        self.answered = []
        self.statuses = []

    def work(self, number):
        rng = random.Random(number)
        for turn in count():
            port, subject = rng.choice(self.ports), rng.choice(SUBJECTS)
            status, latest = ask(port, "GET", f"/subjects/{subject}/versions/latest")
            if status in (200, 404):
                contested = f"after_{latest.get('version', 0)}"
                schema = order({contested: rng.choice(list(DEFAULTS)), f"c{number}_{turn}": "int"})
                body = {"schema": json.dumps(schema)}
                status, answer = ask(port, "POST", f"/subjects/{subject}/versions", body)
                if status == 200:
                    self.answered.append((subject, answer["id"], schema))
            self.statuses.append(status)
            if self.done.wait(0 if status in (200, 409) else 0.1):
                return

    def wait_busy(self):
        wanted = len(self.answered) + BUSY
        wait_for("schemas are registered", lambda: len(self.answered) >= wanted)


def history(port, subject):
    """The id and the schema of each version."""
    numbers = get(port, f"/subjects/{subject}/versions")
    assert numbers == list(range(1, len(numbers) + 1))
    versions = (get(port, f"/subjects/{subject}/versions/{number}") for number in numbers)
    return [(each["id"], json.loads(each["schema"])) for each in versions]


def register_under_kills(folder, kills):
    cluster = RealCluster(folder)
    ports = [free_port() for _ in cluster.nodes]
    for node, port in zip(cluster.nodes.values(), ports, strict=True):
        node.set("LOGD__LISTENERS__SCHEMA_REGISTRY", f"127.0.0.1:{port}")
    clients = Clients(ports)
    with cluster, ThreadPoolExecutor(CLIENTS) as pool:
        working = [pool.submit(clients.work, number) for number in range(CLIENTS)]
        try:
            clients.wait_busy()
            for _ in range(kills):
                victim = cluster.nodes[cluster.controller()]
                victim.kill()
                clients.wait_busy()
                victim.start()
                cluster.wait_complete()
        finally:
            clients.done.set()
        for each in working:
            each.result()
        for port in ports:
            wait_for("the node answers", lambda at=port: ask(at, "GET", "/subjects")[0] == 200)
            for _, schema_id, schema in clients.answered:
                assert json.loads(get(port, f"/schemas/ids/{schema_id}")["schema"]) == schema
        stored = {s: history(port, s) for s, port in zip(SUBJECTS, ports, strict=True)}
    assert all((schema_id, schema) in stored[s] for s, schema_id, schema in clients.answered)
    ids = [schema_id for versions in stored.values() for schema_id, _ in versions]
    assert len(set(ids)) == len(ids)
    for versions in stored.values():
        assert not [pair for pair in pairwise(versions) if clash(pair[0][1], pair[1][1])]
    statuses = Counter(clients.statuses)
    assert statuses[409], "no registrations have raced"
    assert all(status in (0, 200, 409) or status >= 500 for status in statuses), statuses
    assert not any("Traceback" in node.log_path.read_text() for node in cluster.nodes.values())
    return {"answered": statuses[200], "refused_as_incompatible": statuses[409], "stored": len(ids)}


def test_a_kill_changes_no_id_and_admits_no_incompatible_version(tmp_path):
    assert register_under_kills(tmp_path, 1)["answered"] >= 2 * BUSY


@pytest.mark.long
def test_twenty_kills_change_no_id_and_admit_no_incompatible_version(tmp_path, record_figure):
    figures = register_under_kills(tmp_path, 20)
    assert figures["answered"] >= 21 * BUSY
    for name, figure in {"controllers_killed": 20, **figures}.items():
        record_figure(name, figure)
