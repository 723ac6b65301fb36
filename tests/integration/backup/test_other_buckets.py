"""Servers and proxies that differ from MinIO, played by a mock in a network with only loopback."""

import pytest
from logd_wire.errors import LogdError

from logd.buckets.errors import explain
from logd.buckets.objects import Entry
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support import s3
from tests.support.mock_bucket import MockBucket, error, xml
from tests.support.nodes import RealNode

pytestmark = pytest.mark.slow
URL = f"s3://{s3.BUCKET}/p"


@pytest.fixture(scope="module")
def environ(tmp_path_factory):
    folder = tmp_path_factory.mktemp("node")
    with s3.loopback_only(), RealNode(folder / "data") as node:
        shell = Shell(clean_environ(folder) | {"LOGD_BOOTSTRAP": node.address})
        shell.out("topic", "create", "t")
        shell.out("produce", "t", stdin=b"tea\n")
        yield shell.environ


@pytest.fixture
def bucket():
    return MockBucket()


@pytest.fixture
def shell(environ, bucket):
    with bucket.serving() as variables:
        yield Shell(environ | variables)


@pytest.fixture
def store(shell):
    return s3.store_at(shell.environ, "p", lease_s=3_600)


def when(condition, answer):
    return lambda request: answer if condition(request) else None


def is_put(request):
    return request.command == "PUT"


def deletions_fail(code):
    body = xml("DeleteResult", xml("Error", Key="p/lease/absent", Code=code, Message="no"))
    return when(lambda request: b"lease/absent" in request.body, (200, body.encode()))


def ignores_conditions(request):
    del request.headers["If-Match"], request.headers["If-None-Match"]


def ignores_unquoted_tags(request):
    if '"' in request.headers.get("If-Match", ""):
        return error(412, "PreconditionFailed")
    del request.headers["If-Match"]
    return None


WORKING = {
    "object lock": when(
        lambda request: is_put(request) and "x-amz-checksum-sha256" not in request.headers,
        error(400, "InvalidRequest", "send Content-MD5 or x-amz-checksum-*"),
    ),
    "no checksums": when(
        lambda request: "x-amz-checksum-sha256" in request.headers and is_put(request),
        error(501, "NotImplemented"),
    ),
    "unquoted tags": when(
        lambda request: '"' in request.headers.get("If-Match", ""), error(412, "PreconditionFailed")
    ),
    "quoted tags": when(
        lambda request: '"' not in request.headers.get("If-Match", '"'), error(400, "BadRequest")
    ),
    "strict deletions": deletions_fail("NoSuchKey"),
}


@pytest.mark.parametrize("kind", WORKING)
def test_a_server_takes_backups(bucket, shell, kind):
    bucket.quirk = WORKING[kind]
    for _ in range(2):
        shell.out("backup", "create", URL, "--keep", "1")
    assert shell.out("backup", "verify", URL, "-F", "name") == b"2\n"


@pytest.mark.parametrize(
    ("quirk", "code", "says"),
    [
        (when(is_put, error(501, "NotImplemented")), 1, "does not support conditional puts"),
        (ignores_conditions, 1, "ignores conditional puts"),
        (ignores_unquoted_tags, 1, "ignores conditional puts"),
        (when(lambda request: "If-Match" in request.headers, (412, b"")), 1, "object's own ETag"),
        (deletions_fail("AccessDenied"), 5, "allow s3:DeleteObject"),
        (when(lambda request: request.command == "POST", (403, b"")), 5, "allow s3:DeleteObject"),
        (when(is_put, error(403, "AccessDenied", "no kms:GenerateDataKey")), 5, "allow kms:"),
        (when(is_put, error(400, "MaxVersionsExceeded")), 1, "as many versions"),
        (when(is_put, error(403, "QuotaExceeded")), 1, "raise the quota"),
    ],
)
def test_a_server_is_refused_with_the_cause_before_any_backup(bucket, shell, quirk, code, says):
    bucket.quirk = quirk
    done = shell.run("backup", "create", URL)
    assert done.returncode == code and says in done.stderr.decode(), done.stderr
    assert all(key.startswith("p/lease/") for key in bucket.objects)
    with pytest.raises(LogdError) as failed, s3.store_at(shell.environ, "p").writing():
        pass
    assert not failed.value.retriable


@pytest.mark.parametrize("answer", [error(409, "ConditionalRequestConflict"), (404, b"")])
def test_a_passing_answer_is_not_a_false_condition(bucket, store, answer):
    seen = set()

    def fail_each_put_once(request):
        is_new = is_put(request) and request.body not in seen
        seen.add(request.body)
        return answer if is_new else None

    bucket.quirk = fail_each_put_once
    with store.writing():
        assert [store.put_if_absent("a", data) for data in (b"1", b"2")] == [True, False]


def test_a_conflict_with_an_existing_object_is_a_false_condition(bucket, store):
    store.put("a", b"1")
    bucket.quirk = when(is_put, error(409, "Conflict"))
    assert not store.put_if_absent("a", b"2")


@pytest.mark.parametrize("status", [404, 200])
def test_a_proxys_page_is_an_outage_once_the_endpoint_has_worked(bucket, store, status):
    bucket.quirk = when(lambda request: not request.key, (status, b"back soon"))
    for has_worked in (False, True):
        with pytest.raises(LogdError) as failed:
            store.list()
        assert failed.value.retriable == has_worked
        store.put("a", b"")


def test_no_backup_builds_on_archived_chunks(bucket, shell):
    shell.out("backup", "create", URL)
    bucket.quirk = when(lambda each: each.key.endswith(".log"), error(403, "InvalidObjectState"))
    for command in ("create", "verify"):
        done = shell.run("backup", command, URL)
        assert done.returncode == 1 and b"has archived objects" in done.stderr
    assert shell.out("backup", "list", URL, "-F", "name") == b"1\n"


def test_a_chunk_too_small_for_the_archive_hides_no_other(bucket, store):
    entries = [Entry("new", 10**6, 3), Entry("old", 10**6, 2), Entry("small", 1, 1)]
    bucket.objects = {f"p/{each.key}": b"x" for each in entries}
    bucket.quirk = when(lambda request: request.key == "p/old", error(403, "InvalidObjectState"))
    with pytest.raises(LogdError, match="has archived objects"):
        store.refuse_archived(entries)


@pytest.mark.parametrize("is_pod", [True, False])
def test_the_token_service_is_blamed_for_its_errors(bucket, shell, tmp_path, is_pod):
    mock, token = shell.environ["AWS_ENDPOINT_URL"], tmp_path / "token"
    token.write_text("madeuptoken")
    role = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_METADATA_ENDPOINT": mock}
    if is_pod:
        role["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = f"{mock}/keys"
        role["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] = str(token)
    bucket.quirk = lambda _request: (400, b"")
    done = shell.process("backup", "list", URL, "--machine-role", environ=role)
    assert b"token service gives no keys for --machine-role: 400" in done.stderr


@pytest.mark.parametrize(
    ("status", "has_worked", "may_pass"),
    [(400, False, True), (403, False, False), (403, True, True)],
)
def test_only_a_role_that_never_worked_ends_the_command(status, has_worked, may_pass):
    text = f"Error performing POST REDACTED in 1ms - Server returned non-2xx status code: {status}"
    found = explain(text, URL, {}, has_worked=has_worked)
    assert "token service" in found.message and found.retriable == may_pass
