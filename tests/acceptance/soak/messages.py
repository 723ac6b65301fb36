"""The soak's AMQP messages."""

import itertools
from functools import partial

import pika
from pika.exceptions import AMQPConnectionError, ConnectionClosedByBroker

from tests.acceptance.soak.cluster import RETENTION
from tests.support.quorum import wait_for


def is_out_of_service(closed):
    return closed.reply_code == 320 and "is out of service" in closed.reply_text


class Messages:
    """A publisher and a consumer of pika. No number is published twice."""

    def __init__(self, cluster, admin):
        self.cluster, self.numbers = cluster, itertools.count()
        self.confirmed, self.delivered, self.again = set(), set(), 0
        with cluster.connect_amqp() as connection:
            channel = connection.channel()
            channel.exchange_declare("shop", "topic", durable=True)
            channel.queue_declare("parcels", durable=True)
            channel.queue_bind("parcels", "shop", "parcel.*")
        admin.alter_topic_config("parcels", RETENTION)
        self.senders = [partial(self.reconnecting, self.publish)]
        self.receivers = [partial(self.reconnecting, self.consume)]

    def reconnecting(self, work, turns):
        """A socket may break, and a sick node may close it. Any other error ends the soak."""
        for _ in turns(0.1):
            try:
                with self.cluster.connect_amqp() as connection:
                    # Without an end, each client would stay at the node that is never killed.
                    work(connection.channel(), lambda pause: itertools.islice(turns(pause), 1_000))
            except ConnectionClosedByBroker as closed:
                if not is_out_of_service(closed):
                    raise
            except (AMQPConnectionError, OSError):
                continue

    def publish(self, channel, turns):
        channel.confirm_delivery()
        persistent = pika.BasicProperties(delivery_mode=2)
        for _ in turns(0.3):
            number = next(self.numbers)
            channel.basic_publish("shop", "parcel.sent", b"%d" % number, persistent, mandatory=True)
            self.confirmed.add(number)

    def consume(self, channel, turns):
        channel.basic_qos(prefetch_count=20)
        deliveries = channel.consume("parcels", inactivity_timeout=0.5)
        for _ in turns(0):
            method, _, body = next(deliveries)
            if method:
                if int(body) in self.delivered:
                    assert method.redelivered
                    self.again += 1
                self.delivered.add(int(body))
                channel.basic_ack(method.delivery_tag)

    def check(self):
        wait_for("every confirmed message is delivered", lambda: self.confirmed <= self.delivered)
        return {
            "AMQP messages confirmed and delivered": len(self.confirmed),
            "AMQP messages delivered again": self.again,
        }
