"""`logd consume` says when an open transaction is what ends it."""

from logd_client import Producer


def test_a_stop_at_an_open_transaction_is_named_in_one_line(node):
    def consume(flags):
        done = node.run("consume", "held", *flags.split())
        assert done.returncode == 0
        return done.stdout, done.stderr.decode()

    node.out("topic", "create", "held", "-p", "3")
    node.out("produce", "held", "-p", "0", stdin=b"a\nb\n")
    assert consume("-e") == (b"a\nb\n", "")
    options = {"transactional_id": "billing", "transaction_timeout_ms": 600_000}
    with Producer(node.environ["LOGD_BOOTSTRAP"], **options) as producer, producer.transaction():
        for partition in (0, 1):
            producer.send_and_wait("held", b"open", partition=partition)
        line = (
            "stopped at an open transaction in held[0] at offset 2 and in 1 other partition "
            "(see `logd transaction list --open`)\n"
        )
        for flags in ("-e", "-o :end", "-e -n 3", "-e -g readers"):
            assert consume(flags) == (b"a\nb\n", line), flags
        for flags in (
            "-e -q",
            "-e -n 2",
            "-e -p 2",
            "-o 0:1",
            "-e --isolation-level read_uncommitted",
        ):
            assert consume(flags)[1] == "", flags


def test_get_names_the_open_transaction_that_hides_a_newer_value(node):
    address = node.environ["LOGD_BOOTSTRAP"]
    node.out("topic", "create", "prices", "-p", "1")
    options = {"transactional_id": "import", "transaction_timeout_ms": 600_000}
    with Producer(address) as plain, Producer(address, **options) as slow:
        plain.send_and_wait("prices", "old", key="tea")
        assert b"transaction" not in node.run("get", "prices", "tea").stderr
        with slow.transaction():
            slow.send_and_wait("prices", "open", key="rice")
            for key in ("tea", "milk"):
                plain.send_and_wait("prices", "new", key=key)
                said = node.run("get", "prices", key).stderr
                assert b"open transaction in prices[0] at offset 1" in said
