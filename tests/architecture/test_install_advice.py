"""logd is on no package index, so nothing may advise installing one of its names."""

import re

import pytest

from tests.architecture.sources import Violation, product_files, report, text_files

_NAME = r"(?:bullmq-logd|logd(?:[-_](?:client|wire|proto))?)"
_INSTALLER = (
    r"(?:pip3?|pipenv|uv|poetry|pdm|conda|npm|pnpm|yarn|bun) +(?:install|add|download|i)"
    r"|(?:pipx|uv tool) +(?:install|run)|pipx inject +\w\S*|uvx|npx"
)
_ARGUMENTS = r"(?: +(?:\\\n|[^\s`#&|;]+))*?"
#: A name is harmless as part of a path, and before `@ URL`.
_BARE = rf"{_NAME}(?![\w/\[-]|\.\w| @ )"
_ADVICE = re.compile(
    rf"(?<![\w/-]){_NAME}\[[\w,{{}}. ]+\](?! @ )"
    rf"|\b(?:{_INSTALLER}){_ARGUMENTS} +['\"]?{_BARE}"
    rf"|install_command\([^)]*['\"]{_BARE}"
)


def test_nothing_advises_a_bare_name():
    found = [
        Violation(source.path, source.text.count("\n", 0, advice.start()) + 1, advice[0])
        for source in text_files()
        if not source.path.startswith("tests/")
        for advice in _ADVICE.finditer(source.text)
    ]
    assert not found, report(found)


def test_messages_leave_the_installer_to_install_command():
    assert [source.path for source in product_files() if "pip install" in source.text] == []


@pytest.mark.parametrize(
    "text",
    [
        "It needs `logd[schemas]`.",
        "logd-client[{extra}]",
        "Run pip install logd.",
        "python -m pip install -U pytest \\\n  'logd_client>=0.2'",
        "pipx install logd",
        "pipx inject app logd-client",
        "uv add logd-client",
        "uv tool install logd",
        "uvx logd serve",
        "npm i bullmq bullmq-logd@latest",
        'install_command("avro", "logd")',
    ],
)
def test_advice_is_seen(text):
    assert _ADVICE.search(text)


@pytest.mark.parametrize(
    "text",
    [
        "pip install './logd[tls]' && logd serve",
        "pip install .  # the command logd",
        "pip install logd-*.whl",
        "pip install 'logd[tls] @ git+URL'",
        "pip uninstall logd",
        "pipx inject logd cryptography",
        "npm install ../logd/bullmq-logd",
    ],
)
def test_paths_and_urls_are_allowed(text):
    assert not _ADVICE.search(text)
