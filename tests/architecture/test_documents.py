from __future__ import annotations

import re
import tomllib
from posixpath import normpath

import logd_client
import pytest
from logd_wire import limits

from logd import __version__
from logd.model.levels import METADATA_VERSION
from logd.model.node_settings import SETTINGS_BY_NAME
from tests.architecture import documents
from tests.architecture.sources import ROOT, Source, findings, python_files, report, text_files


def test_nothing_is_left_to_do() -> None:
    found = findings(documents.leftovers, text_files())
    assert not found, report(found)


def test_no_file_names_a_machine_or_a_registry() -> None:
    found = findings(documents.foreign_places, text_files())
    assert not found, report(found)


@pytest.mark.parametrize("text", ["# TO" + "DO: later", "FIX" + "ME", "XX" + "X broken"])
def test_a_leftover_is_seen(text: str) -> None:
    assert list(documents.leftovers(Source("docs/x.md", text)))
    assert not list(documents.leftovers(Source("docs/x.md", "a todo list; MASTODON; XXXL")))


@pytest.mark.parametrize(
    "text",
    [
        "cd /" + "work/x",
        "see /" + "home/ann/x",
        "/" + "root/.cache",
        "/tmp/" + "venv/bin/python",
        "pip install --extra-index-" + "url https://x",
        "https://files.python" + "hosted.org/x",
        "crc32c==2.8 --ha" + "sh=sha256:00",
    ],
)
def test_a_foreign_place_is_seen(text: str) -> None:
    assert list(documents.foreign_places(Source("README.md", text)))
    harmless = "~/root/x client/home/ann /var/lib/logd/ https://x.example/home/a"
    assert not list(documents.foreign_places(Source("README.md", harmless)))


def test_every_element_of_the_protocol_is_explained() -> None:
    protos = [source for source in text_files() if source.path.endswith(".proto")]
    assert len(protos) >= 4
    found = [violation for source in protos for violation in documents.uncommented(source)]
    assert not found, report(found)


def test_an_element_without_comment_is_seen() -> None:
    text = """
syntax = "proto3";
// A.
message A {
  optional bytes b = 1;
  // C.
  map<string, int32> c = 2;

  repeated .logd.v1.B d = 3;  // D.
  oneof e {
    // F.
    F f = 4;
  }
  reserved 5;
}
enum G {
  // H.
  H = 0;
  I = 1;
}
// J.
service J {
  rpc K(A) returns (A);
}
"""
    found = documents.uncommented(Source("proto/x.proto", text))
    assert [v.what.split()[0] for v in found] == ["b", "e", "G", "I", "K"]


def _version_of(path: str) -> str:
    project = tomllib.loads((ROOT / path).read_text())["project"]
    assert isinstance(project["version"], str)
    return project["version"]


def test_one_version() -> None:
    versions = {
        "pyproject.toml": _version_of("pyproject.toml"),
        "client/pyproject.toml": _version_of("client/pyproject.toml"),
        "logd.__version__": __version__,
        "logd_client.__version__": logd_client.__version__,
        "CHANGELOG.md": documents.released_version((ROOT / "CHANGELOG.md").read_text()),
    }
    assert len(set(versions.values())) == 1, versions


def _floors_of(path: str) -> dict[str, tuple[int, ...]]:
    required = tomllib.loads((ROOT / path).read_text())["project"]["dependencies"]
    pairs = (each.partition(";")[0].partition(",")[0].split(">=") for each in required)
    return {name: tuple(map(int, floor.split("."))) for name, floor in pairs}


def test_the_node_requires_what_the_client_in_it_does() -> None:
    node, client = _floors_of("pyproject.toml"), _floors_of("client/pyproject.toml")
    assert [name for name, floor in client.items() if node.get(name, ()) < floor] == []


def test_no_index_is_asked_for_a_part_of_logd() -> None:
    names = _floors_of("pyproject.toml") | _floors_of("client/pyproject.toml")
    assert [name for name in names if name.startswith("logd")] == []


def test_a_changelog_without_a_version_is_seen() -> None:
    assert documents.released_version("# C\n\n## [1.2.3] - unreleased\n## [1.2.2] - x") == "1.2.3"
    with pytest.raises(ValueError, match="changelog"):
        documents.released_version("# C\n\n## Unreleased\n")


def test_both_distributions_carry_the_licence() -> None:
    licence = (ROOT / "LICENSE").read_text()
    assert "Apache License" in licence
    assert (ROOT / "client" / "LICENSE").read_text() == licence


def test_the_page_of_limits_is_true() -> None:
    mib, kib = limits.MIB, limits.KIB
    page = (ROOT / "docs/reference/limits.md").read_text()
    for row in (
        f"headers of one record together | {limits.RECORD_BYTES_MAX // mib} MiB;",
        f"key of a record | {limits.KEY_BYTES_MAX // kib} KiB |",
        f"headers of a record | {limits.HEADERS_MAX}, "
        f"together {limits.HEADER_BYTES_MAX // kib} KiB |",
        f"records of one batch | {limits.BATCH_RECORDS_MAX:,} |".replace(",", " "),
        f"one batch, as it is sent | {limits.BATCH_BYTES_MAX // mib} MiB;",
        f"one batch, decompressed | {limits.DECOMPRESSED_BYTES_MAX // mib} MiB |",
        f"partitions of a topic | {limits.PARTITIONS_PER_TOPIC_MAX:,} |".replace(",", " "),
        f"name of a topic | {limits.TOPIC_NAME_CHARACTERS_MAX} characters",
        f"under way in one partition | {limits.PRODUCER_WINDOW_BATCHES} |",
    ):
        assert row in page
    for setting in SETTINGS_BY_NAME.values():
        if f"| `{setting.name}` | " in page:
            default = setting.default.replace("MiB", " MiB")
            assert f"| `{setting.name}` | {default} |" in page


def test_the_format_reference_has_the_newest_version_and_every_magic() -> None:
    page = (ROOT / "docs/reference/on-disk-format.md").read_text()
    assert f"This release reads 1 to {METADATA_VERSION}." in page
    assert f"\n| {METADATA_VERSION} | " in page.partition("### Versions of metadata records")[2]
    code = "".join(source.text for source in python_files("logd"))
    magics = re.findall(r'MAGIC\b.* = b"(logd-\w+)', code)
    assert set(magics) == set(re.findall(r"`(logd-\w+)`", page))


@pytest.mark.parametrize("page", ["internals/contributing.md", "reference/on-disk-format.md"])
def test_the_paths_on_a_page_exist(page: str) -> None:
    text = (ROOT / "docs" / page).read_text()
    paths = re.findall(r"`((?:bench|client|docs|logd|proto|tests|tools)/[\w./-]+)`", text)
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []


def anchors_of(page: str) -> set[str]:
    headings = re.findall(r"^#+ (.+)", page.lower(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading).replace(" ", "-") for heading in headings}


def dead_links(pages: dict[str, str]) -> list[str]:
    """The relative links in `pages` (path -> text) whose file or heading does not exist."""
    anchors = {path: anchors_of(text) for path, text in pages.items()}
    dead = []
    for path, text in pages.items():
        for file, anchor in re.findall(r"\]\(([\w./-]*)(?:#([\w-]+))?\)", text):
            target = normpath(f"{path}/../{file}") if file else path
            if not (anchor in anchors.get(target, ()) if anchor else (ROOT / target).exists()):
                dead.append(f"{path}: {file}#{anchor}")
    return dead


def test_every_link_has_a_target() -> None:
    assert dead_links({s.path: s.text for s in text_files() if s.path.endswith(".md")}) == []


def test_a_dead_link_is_seen() -> None:
    page = "## A node's `id`\n[a](#a-nodes-id) [b](../LICENSE) [c](#gone) [d](gone.md)"
    assert dead_links({"docs/x.md": page}) == ["docs/x.md: #gone", "docs/x.md: gone.md#"]
