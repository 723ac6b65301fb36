"""Nameko, whose services consume requests and replies on one channel of kombu."""

import json
import shutil
import subprocess

import pytest

from bench import install
from tests.support.nodes import ROOT, RealNode, installed_environment

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


def test_a_service_that_calls_another_answers_more_calls_than_its_prefetch(tmp_path):
    install.ensure("nameko")
    program = shutil.copy(ROOT / "tests/support/nameko_shop.py", tmp_path)
    with RealNode(tmp_path / "node").with_amqp() as node:
        command = [install.clients("nameko"), program, f"amqp://{node.amqp}"]
        printed = subprocess.check_output(command, env=installed_environment(), timeout=90)
    assert json.loads(printed) == list(range(0, 60, 2))
