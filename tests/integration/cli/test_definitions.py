"""`logd definitions` on a real node."""

import base64
import hashlib
import json
import uuid

import pika
import pytest

from logd.model.topology import EXCHANGES_MAX
from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ

HASH = base64.b64encode(b"salt" + hashlib.sha256(b"salt" + b"tea").digest()).decode()


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("definitions")
    (secret := folder / "password").write_text("the password")
    with serve({"security.admin_password_file": secret}) as node:
        login = {"LOGD_SASL_USERNAME": "admin", "LOGD_SASL_PASSWORD": "the password"}
        login |= {"LOGD_SECURITY_PROTOCOL": "SASL_PLAINTEXT", "LOGD_BOOTSTRAP": node.grpc}
        shell = Shell(clean_environ(folder) | login)
        shell.out("topic", "create", "events")
        imported(shell, {"queues": [queue("/", "taken")], "exchanges": [exchange("/", "taken")]})
        yield node, shell


@pytest.fixture
def shell(served):
    return served[1]


@pytest.fixture
def host():
    """The name of a new virtual host, and of its user."""
    return uuid.uuid4().hex


def queue(vhost, name, kind="classic", arguments=()):
    fields = {"name": name, "vhost": vhost, "type": kind, "durable": True, "auto_delete": False}
    return fields | {"arguments": {"x-queue-type": kind, **dict(arguments)}}


def exchange(vhost, name, kind="topic", arguments=()):
    return queue(vhost, name, kind) | {"internal": False, "arguments": dict(arguments)}


def binding(vhost, source, destination, kind="queue", arguments=()):
    ends = {"vhost": vhost, "source": source, "destination": destination, "destination_type": kind}
    return ends | {"routing_key": "#", "arguments": dict(arguments)}


def policy(vhost, name, definition, priority=0):
    fields = {"vhost": vhost, "name": name, "pattern": "", "apply-to": "queues"}
    return fields | {"definition": definition, "priority": priority}


def shop(host):
    login = {"password_hash": HASH, "hashing_algorithm": "rabbit_password_hashing_sha256"}
    return {
        "users": [{"name": host, **login, "tags": [], "limits": {}}],
        "permissions": [{"user": host, "vhost": host, "configure": ".", "write": ".", "read": "."}],
        "policies": [policy(host, "short", {"max-length": 2})],
        "exchanges": [
            exchange(host, "late", "x-delayed-message", {"x-delayed-type": "headers"}),
            exchange(host, "orders", arguments={"alternate-exchange": "late"}),
        ],
        "queues": [
            queue(host, "bücher:neu", arguments={"x-message-ttl": 600_000}),
            queue(host, "urgent", "quorum", {"x-consumer-timeout": 600_000}),
        ],
        "bindings": [
            binding(host, "amq.topic", "orders", "exchange"),
            binding(host, "late", "urgent", arguments={"x-match": "all", "size": 3}),
            binding(host, "orders", "bücher:neu"),
        ],
    }


def run_import(shell, content, *options):
    data = content if isinstance(content, bytes) else json.dumps(content).encode()
    done = shell.run("definitions", "import", "-", *options, stdin=data)
    assert HASH.encode() not in done.stdout + done.stderr
    return done


def imported(shell, content, *options):
    done = run_import(shell, content, "-F", "json", *options)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def exported(shell, *options):
    return json.loads(shell.out("definitions", "export", *options))


def connected(served, host):
    url = f"amqp://{host}:tea@{served[0].amqp}/{host}"
    return pika.BlockingConnection(pika.URLParameters(url))


def test_an_application_finds_its_login_routes_policy_and_queue_type(served, shell, host):
    assert imported(shell, shop(host), "--strict")["applied"]
    with connected(served, host) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("bücher:neu", durable=True, arguments={"x-message-ttl": 600_000})
        for body in b"1", b"2", b"3":
            channel.basic_publish("amq.topic", "new", body)
        assert channel.basic_get("bücher:neu")[2] == b"2"
        for priority in 1, 9:
            properties = pika.BasicProperties(priority=priority, headers={"size": 3})
            channel.basic_publish("late", "", b"", properties)
        assert channel.basic_get("urgent")[1].priority == 9
        # pika's integers are narrower than those of an import.
        channel.queue_bind("urgent", "late", arguments={"size": 4})
    assert imported(shell, exported(shell, "--vhost", host))["changes"] == []


def test_an_import_says_what_its_policies_would_drop(served, shell, host):
    imported(shell, shop(host))
    with connected(served, host) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for body in b"1", b"2":
            channel.basic_publish("", "bücher:neu", body)
        shorter = {"policies": [policy(host, "short", {"max-length": 1})]}
        assert "drop 1 waiting message" in run_import(shell, shorter, "--dry-run").stderr.decode()
        assert channel.basic_get("bücher:neu")[2] == b"1"


def test_a_policy_with_reject_publish_dlx_drops_no_confirmed_message(served, shell, host):
    full = policy(host, "full", {"max-length": 1, "overflow": "reject-publish-dlx"})
    assert "not dead-lettered" in json.dumps(imported(shell, shop(host) | {"policies": [full]}))
    with connected(served, host) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "bücher:neu", b"1")
        with pytest.raises(pika.exceptions.NackError):
            channel.basic_publish("", "bücher:neu", b"2")
        assert channel.basic_get("bücher:neu")[2] == b"1"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_export_is_what_was_imported_and_a_second_import_changes_nothing(shell, host, encoding):
    given = shop(host)
    data = json.dumps(given, indent=1, ensure_ascii=False).replace("\n", "\r\n").encode(encoding)
    planned = imported(shell, data, "--dry-run")
    assert imported(shell, data) == planned | {"applied": True}
    found = exported(shell, "--vhost", host)
    assert {name: found[name] for name in given} == given
    again = imported(shell, data)
    assert (again["changes"], again["unchanged"]) == ([], len(planned["changes"]))


@pytest.mark.parametrize(
    ("section", "entries", "said"),
    [
        ("queues", [queue("/", "q") | {"durable": "yes"}], '"durable" must be true or false'),
        ("queues", [queue("/", "q", arguments={"x-message-ttl": "1"})], "expected an integer"),
        ("queues", [queue("/", "q", arguments={"x": 2**64})], "64 bits"),
        ("queues", [queue("/", "q", arguments={"x": float("nan")})], "not finite"),
        ("queues", [queue("/", "q", arguments={"x": "x" * 5000})], "the limit is 4096"),
        ("queues", [queue("/", "\ud800")], "surrogate"),
        ("queues", [queue("/", "")], "empty"),
        ("queues", [queue(None, "q")], '"vhost" is missing'),
        ("policies", [policy("/", "p", {"expires": n}) for n in (1, 2)], "[1] defines it diff"),
        ("queues", [queue("/", "taken", arguments={"x-max-length": 1})], "conflicts"),
        ("queues", [queue("/", "events")], "is a topic"),
        ("queues", ["q"], "must be an object"),
        ("exchanges", [exchange("/", "taken", "fanout")], "conflicts"),
        ("exchanges", [exchange("/", "e", "topik")], "unknown exchange type"),
        ("bindings", [binding("/", "taken", "nowhere")], "neither in the file nor"),
        ("bindings", [binding("/", "", "taken")], "default exchange"),
        ("bindings", [binding("/", "amq.match", "taken", arguments={"x-match": 1})], "x-match"),
        ("policies", [policy("/", "p", {"max-length": "1"})], "expected an integer"),
        ("policies", [policy("/", "p", {"max-length": 1}) | {"pattern": "("}], "pattern"),
    ],
)
def test_a_bad_entry_is_named_and_nothing_changes(shell, host, section, entries, said):
    before, given = exported(shell), shop(host)
    given[section] += entries
    done = run_import(shell, given)
    assert done.returncode == 2 and said in done.stderr.decode(), done.stderr
    assert f"{section}[{len(given[section]) - 1}]" in done.stderr.decode()
    assert exported(shell) == before


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", "it is empty"),
        (b'{"queues": [\r\n{},\r\n{"name"}]}', "line 3, column 8"),
        (b'{"queues":\n["\xfc"]}', "line 2 is not UTF-8"),
        (b'{"queues": [{"name": "a", "name": "b"}]}', "queues[0]: the key 'name' appears twice"),
        (b'{"queues": {}}', "must be a list"),
        (b'{"error": "not_authorized"}', "none of the lists"),
        pytest.param(b"[" * 100_000, "nested too deeply", id="deep"),
    ],
)
def test_a_file_without_definitions_is_refused(shell, data, said):
    done = run_import(shell, data)
    assert done.returncode == 2 and said in done.stderr.decode(), done.stderr


def test_the_clusters_limit_is_checked_beforehand(shell, host):
    many = [exchange(host, str(number)) for number in range(EXCHANGES_MAX)]
    assert (
        b"limit of 10,000 exchanges" in run_import(shell, {"exchanges": many}, "--dry-run").stderr
    )


def test_what_is_not_carried_over_is_listed_with_its_reason(shell, host):
    given = {
        "rabbit_version": "3.8.9",
        "queus": [],
        "global_parameters": [{"name": "cluster_name"}, {"name": "mqtt_port_to_vhost_mapping"}],
        "parameters": [{"vhost": host, "name": "s", "component": "shovel", "value": HASH}],
        "policies": [
            policy(host, "federated", {"federation-upstream-set": "all"}, priority=1),
            policy(host, "mirrored", {"ha-mode": "all", "message-ttl": 1}),
            policy(host, "old", {"max-age": "1D", "max-length-bytes": 1}),
        ],
        "exchanges": [exchange(host, "shards", "x-consistent-hash")],
        "queues": [
            queue(host, "log", "stream"),
            queue(host, "replies") | {"durable": False},
            queue(host, "lazy", arguments={"x-queue-mode": "lazy"}),
            queue(host, "plain") | {"argument": {}, "arguments": []},
        ],
        "bindings": [binding(host, "shards", "lazy"), binding(host, "amq.topic", "log")],
    }
    expected = {
        "'queus'": "no such list",
        "global_parameters[1]": "no global parameters",
        "parameters[0]": "no shovels",
        "policies[0]": "federation-upstream-set",
        "policies[1]": "ha-mode",
        "policies[2]": "streams",
        "exchanges[0]": "x-consistent-hash",
        "queues[0]": "stream",
        "queues[1]": "not durable",
        "queues[2]": "x-queue-mode",
        "queues[3]": "'argument' is unknown",
        "bindings[0]": "'shards' is not imported",
        "bindings[1]": "'log' is not imported",
    }
    refused = run_import(shell, given, "--strict")
    assert refused.returncode == 1 and b"x-consistent-hash" in refused.stdout
    assert shell.run("definitions", "export", "--vhost", host).returncode == 4

    listed = imported(shell, given)["not_carried_over"]
    reasons = {each["entry"].split()[0]: each["reason"] for each in listed}
    assert reasons.keys() == expected.keys()
    assert [entry for entry, part in expected.items() if part not in reasons[entry]] == []
    found = exported(shell, "--vhost", host, "--in-use")
    assert [each["name"] for each in found["queues"]] == ["lazy", "plain"]
    # The first one still keeps the TTL of the second from the queues.
    assert [each["name"] for each in found["policies"]] == ["federated", "mirrored"]


def omitted_entries(report):
    return [each["entry"].split()[0] for each in report["not_carried_over"]]


def test_an_export_may_have_the_bindings_of_what_rabbitmq_left_out(served, shell, host):
    given = shop(host) | {"rabbit_version": "4.2.5"}
    given["bindings"] += [binding(host, "orders", "pidbox"), binding(host, "internal", "urgent")]
    assert omitted_entries(imported(shell, given)) == ["bindings[3]", "bindings[4]"]
    with connected(served, host) as connection:
        connection.channel().queue_declare("pidbox", exclusive=True)
        assert imported(shell, given)["changes"] == []
    assert exported(shell, "--vhost", host)["bindings"] == shop(host)["bindings"]


def test_the_first_declaration_of_a_name_counts(shell, host):
    queues = [queue(host, "q"), queue(host, "q", "quorum")]
    exchanges = [exchange(host, "e"), exchange(host, "e", "fanout")]
    report = imported(shell, {"queues": queues, "exchanges": exchanges})
    assert omitted_entries(report) == ["exchanges[1]", "queues[1]"]
    found = exported(shell, "--vhost", host)
    assert (found["queues"], found["exchanges"]) == (queues[:1], exchanges[:1])


def test_a_permission_of_rabbitmqs_default_user_creates_no_user(shell, host):
    given = shop(host)
    given["permissions"].append(given["permissions"][0] | {"user": "guest"})
    assert omitted_entries(imported(shell, given)) == ["permissions[1]"]
    assert "guest" not in [each["name"] for each in exported(shell)["users"]]


def unsupported(host):
    given = shop(host)
    given["users"][0]["limits"] = {"max-connections": 3}
    given["permissions"][0]["read"] = r"(.)\1"
    topic = {"user": host, "vhost": host, "exchange": "orders", "write": r"(.)\1", "read": ""}
    given["topic_permissions"] = [topic]
    given["parameters"] = [{"vhost": host, "name": "s", "component": "shovel", "value": HASH}]
    given["policies"] = [
        policy(host, "abroad", {"federation-upstream-set": "all"}),
        policy(host, "double", {"max-length": 1}) | {"pattern": r"(.)\1"},
        policy(host, "mirrored", {"ha-mode": "all", "overflow": "reject-publish-dlx"}),
        policy(host, "streams", {"max-age": "1D"}),
    ]
    given["exchanges"].append(exchange(host, "shards", "x-consistent-hash"))
    given["queues"].append(queue(host, "log", "stream"))
    given["bindings"].append(binding(host, "shards", "urgent"))
    return given


def test_the_export_gives_back_what_logd_cannot_use(shell, host):
    given = unsupported(host)
    of_exclusive = [*given["bindings"], binding(host, "orders", "exclusive")]
    imported(shell, given | {"rabbit_version": "4.2.5", "bindings": of_exclusive})
    found = exported(shell, "--vhost", host)
    assert {name: found[name] for name in given} == given
    assert imported(shell, found)["changes"] == []
    assert exported(shell, "--vhost", host) == found


def test_a_change_in_logd_prevails_over_the_original(served, shell, host):
    imported(shell, given := unsupported(host))
    with connected(served, host) as connection:
        connection.channel().queue_delete("urgent")
    shell.out("policy", "delete", "abroad", "--vhost", host, "--yes")
    shell.out("policy", "set", "mirrored", "", '{"max-length": 5}', "--vhost", host)
    shell.out("user", "tag", host, "management")
    done = shell.run("definitions", "export", "--vhost", host)
    found = json.loads(done.stdout)
    assert [each["name"] for each in found["policies"]] == ["double", "mirrored", "streams"]
    assert found["policies"][1]["definition"] == {"max-length": 5}
    assert f"'mirrored' in vhost '{host}' has changed" in done.stderr.decode()
    assert found["users"] == [given["users"][0] | {"tags": ["management"]}]
    assert "urgent" not in json.dumps(found)


def test_originals_stay_until_they_are_forgotten(shell, host):
    shovel = {"vhost": host, "name": "s", "component": "shovel", "value": "x" * 40_000}
    other, huge = shovel | {"vhost": f"{host}2"}, shovel | {"name": "h", "value": "x" * 70_000}
    done = run_import(shell, {"parameters": [shovel, other, huge]})
    assert done.returncode == 0 and done.stderr.count(b"no room for its original") == 1
    imported(shell, shop(host))
    assert exported(shell, "--vhost", host)["parameters"] == [shovel]
    imported(shell, shop(host), "--vhost", host, "--forget-others")
    left = exported(shell)["parameters"]
    assert shovel not in left and other in left


def test_the_export_of_one_virtual_host_goes_to_the_host_that_is_named(shell, host):
    of_rabbitmq_3 = {"queues": [{"name": "q", "durable": True, "arguments": {}}]}
    assert b"give --vhost" in run_import(shell, of_rabbitmq_3).stderr
    imported(shell, of_rabbitmq_3, "--vhost", f"{host}/3")
    assert exported(shell, "--vhost", f"{host}/3")["queues"] == [queue(f"{host}/3", "q")]

    header = {"original_vhost_name": host, "metadata": {"default_queue_type": "quorum"}}
    imported(shell, of_rabbitmq_3 | header, "--strict")
    # A file that says nothing of its host leaves the host as it is.
    assert imported(shell, of_rabbitmq_3, "--vhost", host)["changes"] == []
    assert exported(shell, "--vhost", host)["queues"] == [queue(host, "q", "quorum")]


def test_vhost_selects_from_a_whole_export(shell, host):
    other = shop(f"other{host}")
    imported(shell, {name: own + other[name] for name, own in shop(host).items()}, "--vhost", host)
    assert imported(shell, shop(host))["changes"] == []
    assert imported(shell, other, "--dry-run")["unchanged"] == 0


def test_the_export_is_private_and_names_what_it_lacks(shell, host, tmp_path):
    imported(shell, shop(host))
    shell.out("queue", "create", "jobs")
    shell.out("topic", "alter", f"amq.vhost/{host}/urgent", "-c", "queue.ttl.ms=5")
    (file := tmp_path / "logd.json").touch(0o644)
    said = shell.run("definitions", "export", str(file)).stderr.decode()
    assert "'jobs' in vhost '/' is not exported" in said and "altered queue.ttl.ms" in said
    assert file.stat().st_mode & 0o777 == 0o600 and HASH in file.read_text() and HASH not in said
    assert "not exported: admin" in said and '"admin"' not in file.read_text()
    assert list(tmp_path.iterdir()) == [file]


def test_only_a_super_user_imports_or_exports(shell, host):
    password = shell.out("user", "add", host).decode().strip()
    user = Shell(shell.environ | {"LOGD_SASL_USERNAME": host, "LOGD_SASL_PASSWORD": password})
    for done in user.run("definitions", "export"), run_import(user, shop(host)):
        assert done.returncode == 5 and b"may not import or export definitions" in done.stderr


def test_strict_accepts_an_export_of_logd_unless_it_is_edited(shell, host, tmp_path):
    mirrored = policy(host, "ha", {"ha-mode": "all", "max-length": 1}) | {"apply-to": "all"}
    given = shop(host) | {"policies": [mirrored]}
    given["queues"].append(queue(host, "log", "stream"))
    imported(shell, given)
    assert run_import(shell, given, "--strict").returncode == 1
    found = exported(shell, "--vhost", host)
    with serve() as node:
        other = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc})
        assert run_import(other, found, "--strict").returncode == 1
        other.out("security", "report")
        assert imported(other, found, "--strict")["not_carried_over"]
        assert exported(other, "--vhost", host) == found
    found["policies"][0]["definition"]["max-lenght"] = 1
    assert run_import(shell, found, "--strict").returncode == 1
    assert run_import(shell, found | {"logd_originals": 1}).returncode == 2

    shell.out("user", "passwd", host)
    for options in (), ("--in-use",):
        again = imported(shell, exported(shell, "--vhost", host, *options), "--strict")
        assert again["applied"] and not again["changes"]


def test_the_tag_of_a_move_is_advice_in_a_healthy_cluster(shell, host):
    imported(shell, shop(host))
    shell.out("user", "tag", host, "logd-move")
    health = json.loads(shell.out("cluster", "health", "-F", "json"))
    shell.out("user", "tag", host, "impersonator")
    (advice,) = health["advice"]
    assert health["healthy"] and advice["name"] == "expiry_suspended" and host in advice["message"]
    assert "advice" not in json.loads(shell.out("cluster", "health", "-F", "json"))
