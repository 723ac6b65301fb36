"""A shovel brings each queue its own copy, so `CC` and `BCC` are not applied again."""

import pika
from logd_client import Admin

from logd.testing import serve
from tests.support.limited_users import PASSWORD


def test_only_a_shovel_to_the_default_exchange_makes_no_copies(tmp_path):
    (file := tmp_path / "password").write_text(PASSWORD, encoding="utf-8")
    copied = pika.BasicProperties(headers={"CC": ["b"], "BCC": ["c"]})
    with (
        serve({"security.admin_password_file": str(file)}) as node,
        Admin(node.grpc, sasl_plain_username="admin", sasl_plain_password=PASSWORD) as admin,
        pika.BlockingConnection(pika.URLParameters(f"amqp://admin:{PASSWORD}@{node.amqp}")) as amqp,
    ):
        channel = amqp.channel()
        channel.confirm_delivery()
        for name in "abc":
            channel.queue_declare(name, durable=True)
            channel.queue_bind(name, "amq.direct")
        for tag, exchange, reached in [
            ("impersonator", "", "abc"),
            ("logd-move", "", "a"),
            ("logd-move", "amq.direct", "abc"),
        ]:
            admin.define_user("admin", tags=[tag])
            channel.basic_publish(exchange, "a", b"m", copied)
            got = {name: channel.basic_get(name, auto_ack=True)[1] for name in "abc"}
            assert "".join(filter(got.get, got)) == reached
            assert got["a"].headers == {"CC": ["b"]}
