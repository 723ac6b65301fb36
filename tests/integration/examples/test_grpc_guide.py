"""What a program in another language needs of the gRPC API, and the page that shows it."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from queue import SimpleQueue

import grpc
import pytest
from logd_proto.v1 import common_pb2, log_pb2
from logd_wire import WireRecord, encode_batch
from logd_wire.errors import ErrorCode
from logd_wire.http2.status import ERROR_TRAILER

from tests.compat.kafka_clients.programs import jars_of
from tests.integration.cli.conftest import clean_environ
from tests.support.needs import need_linux, need_program
from tests.support.nodes import ROOT
from tests.support.quorum import PATIENCE_S, RealCluster, wait_for
from tests.support.reader import Reader

PROTOS = sorted((ROOT / "proto").rglob("*.proto"))
PROTOC = [sys.executable, "-m", "grpc_tools.protoc"]


@pytest.mark.parametrize("path", PROTOS, ids=lambda path: path.name)
def test_each_file_has_the_options_of_go_and_java(path):
    assert re.findall(r"(?m)^option (.*);", path.read_text()) == [
        'go_package = "logd/v1;logdv1"',
        "java_multiple_files = true",
        f'java_outer_classname = "{path.stem.title().replace("_", "")}Proto"',
    ]


def test_a_node_that_does_not_lead_gives_the_leaders_address(tmp_path):
    with RealCluster(tmp_path, 2) as cluster, cluster.admin() as admin:
        admin.create_topic("t", replication_factor=2)
        topic = admin.describe_topic("t")
        nodes = dict(cluster.nodes)
        leader = nodes.pop(topic.partitions[0].leader)
        (other,) = nodes.values()
        with grpc.insecure_channel(other.address) as channel:
            wait_for("the topic", lambda: next(refusals(channel)).code == ErrorCode.NOT_LEADER)
            assert [each.leader.address for each in refusals(channel)] == [leader.address] * 5


def refusals(channel):
    """The errors of each call about partition 0 of `t`."""

    def unary(name, request):
        call = channel.unary_unary(f"/logd.v1.Log/{name}")
        return call(request.SerializeToString(), timeout=PATIENCE_S)

    def stream(name, request):
        call = channel.stream_stream(f"/logd.v1.Log/{name}")
        requests = SimpleQueue()
        requests.put(request.SerializeToString())
        try:
            return next(call(iter(requests.get, None), timeout=PATIENCE_S))
        finally:
            requests.put(None)

    for name, request in [
        ("Append", log_pb2.AppendRequest(topic="t", records=[{"value": b"v"}])),
        ("Read", log_pb2.ReadRequest(topic="t")),
    ]:
        with pytest.raises(grpc.RpcError) as caught:
            unary(name, request)
        yield common_pb2.Error.FromString(dict(caught.value.trailing_metadata())[ERROR_TRAILER])
    answer = unary("ListOffsets", log_pb2.ListOffsetsRequest(queries=[{"topic": "t", "latest": 1}]))
    yield log_pb2.ListOffsetsResponse.FromString(answer).answers[0].error
    answer = unary("GetMetadata", log_pb2.GetMetadataRequest(topics=["t"]))
    topic_id = log_pb2.GetMetadataResponse.FromString(answer).topics[0].topic_id
    place = {"topic_id": topic_id, "leader_epoch": -1}
    batch = {"acks": -1, "records": encode_batch([WireRecord(0, 1, None, b"v", ())]), **place}
    answer = stream("Produce", log_pb2.ProduceRequest(batches=[batch]))
    yield log_pb2.ProduceResponse.FromString(answer).results[0].error
    answer = stream("Fetch", log_pb2.FetchRequest(add=[place], credit_bytes=1))
    yield log_pb2.FetchResponse.FromString(answer).partitions[0].error


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_go_program_works_on_three_nodes(tmp_path):
    need_program("go")
    shutil.copytree(ROOT / "proto", tmp_path / "greeter/proto")
    (programs := tmp_path / "bin").mkdir()
    (programs / "protoc").write_text(f'#!/bin/sh\nexec {shlex.join(PROTOC)} "$@"\n')
    (programs / "protoc").chmod(0o755)
    go_settings = subprocess.check_output(["go", "env", "GOENV"], text=True).strip()
    with RealCluster(tmp_path, 3) as cluster:
        environ = clean_environ(tmp_path) | {"GOENV": go_settings}
        environ |= {"GOBIN": str(programs), "PATH": f"{programs}:{os.environ['PATH']}"}
        environ |= {"LOGD_BOOTSTRAP": cluster.bootstrap, "CGO_ENABLED": "0"}
        page = (ROOT / "docs/streams/grpc.md").read_text()
        with Reader(tmp_path / "greeter", environ) as reader:
            reader.follow(page.replace("localhost:7171", cluster.nodes[1].address))
            # It goes on behind what it has committed.
            reader.follow("```sh\ngo run . | wc -l\n```\n```text\n3\n```")


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_protos_compile_for_java(tmp_path):
    need_linux("the generators' builds")
    need_program("javac")
    tools = jars_of(Path(__file__).with_name("grpc_java"))
    protoc, plugin = sorted(tools.glob("protoc-*.exe"))
    for program in (protoc, plugin):
        program.chmod(0o755)
    outputs = ["--java_out=.", "--grpc-java_out=.", f"--plugin=protoc-gen-grpc-java={plugin}"]
    subprocess.run([protoc, f"-I{ROOT / 'proto'}", *outputs, *PROTOS], cwd=tmp_path, check=True)
    options = ["-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-cp", f"{tools}/*"]
    subprocess.run(["javac", *options, *tmp_path.rglob("*.java")], check=True)
    assert {"AppendRequest", "LogGrpc"} < {each.stem for each in tmp_path.glob("logd/v1/*.class")}
