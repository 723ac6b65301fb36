"""Nodes, clients and `logd tls check` read PEM files alike, however they were saved and joined."""

from __future__ import annotations

import asyncio
import codecs
from pathlib import Path

import pytest
from logd_client import ConfigError, aio
from logd_client._transport.tls_files import TlsFiles
from logd_wire import pem

from logd.cli.commands.tls import _refusals_of_grpc
from logd.tls.probe import probe
from tests.support.certificates import Authority
from tests.support.logins import node_at

SAVED = {
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "no final newline": lambda text: text.rstrip().encode(),
    "UTF-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 big-endian": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    "text around": lambda text: f"subject=CN = Müller\n{text}# end\n".encode(),
    "indented": lambda text: text.replace("\n", " \n\n\u00a0\t").encode(),
    "one line": lambda text: text.replace("\n", " ").encode(),
}


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module")
def texts(ca):
    pair = ca.node()
    paths = (ca.foreign().node().ca, pair.ca, pair.cert, pair.key)
    return [Path(path).read_text() for path in paths]


@pytest.mark.parametrize("form", SAVED)
def test_files_of_one_encoding_may_be_joined(texts, form):
    other, own, _, key = texts
    joined = b"".join(map(SAVED[form], (other, own, key)))
    assert pem.certificates("file", joined) == (other, own)
    assert pem.private_key("file", joined) == key


def test_a_file_that_mixes_encodings_is_refused(texts):
    with pytest.raises(ConfigError, match=r"cannot read file: line \d+ is not UTF-8 text"):
        pem.certificates("file", texts[0].encode() + SAVED["UTF-16"](texts[1]))


def test_an_authority_for_https_may_come_from_powershell(texts, tmp_path):
    (tmp_path / "ca.pem").write_bytes(SAVED["UTF-16"](texts[0]))
    assert len(pem.https_context(tmp_path / "ca.pem").get_ca_certs()) == 1


@pytest.mark.parametrize("cut", [slice(None, -40), slice(40, None)], ids=["end", "start"])
def test_a_client_refuses_a_certificate_that_is_cut_off(texts, tmp_path, cut):
    (tmp_path / "ca.pem").write_text(texts[0] + texts[1][cut])
    with pytest.raises(ConfigError, match=r"ssl_cafile .*ca\.pem is truncated"):
        TlsFiles(str(tmp_path / "ca.pem"))


async def test_node_client_and_check_work_with_such_files(texts, tmp_path):
    other, own, cert, key = texts
    trusted = own.replace(" CERTIFICATE", " TRUSTED CERTIFICATE")
    contents = {
        "ca": SAVED["no final newline"](other) + SAVED["byte order mark"](trusted),
        "cert": SAVED["UTF-16"](cert),
        "key": SAVED["one line"](key),
        "other": other.encode(),
    }
    for name, data in contents.items():
        (tmp_path / name).write_bytes(data)
    files = {name: str(tmp_path / name) for name in contents}
    settings = {f"tls.{name}": files[name] for name in ("ca", "cert", "key")}
    async with node_at(tmp_path / "d", settings, enforced=False) as node:
        address = node.config.listeners.advertised
        options = {f"ssl_{name}file": files[name] for name in ("ca", "cert", "key")}
        async with aio.Admin(address, **options) as admin:
            assert (await admin.describe_cluster()).node_id == 1
        served = await asyncio.to_thread(probe, address, files["ca"])
        assert (served.problems, served.is_grpc) == ([], True)
        assert await asyncio.to_thread(_refusals_of_grpc, address, files["ca"]) == []
        assert await asyncio.to_thread(_refusals_of_grpc, address, files["other"])
