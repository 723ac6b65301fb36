"""Brokers of a real Kafka with TLS, SCRAM and ACLs, for tests that kill some of them."""

import os
import shlex
import subprocess
from pathlib import Path

from tests.compat.kafka_clients.programs import java
from tests.support.certificates import Authority
from tests.support.nodes import free_port
from tools.processes import HOST, Processes

#: A killed broker recovers all its logs before it listens.
_START_S = 300
_SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
_SCRIPTS = {
    "kafka-acls.sh": "org.apache.kafka.tools.AclCommand",
    "kafka-configs.sh": "kafka.admin.ConfigCommand",
    "kafka-consumer-groups.sh": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
}
_SETTINGS = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "inter.broker.listener.name": "PLAINTEXT",
    "listener.security.protocol.map": "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "ssl.keystore.type": "PEM",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": f"{_SCRAM};",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # The brokers are anonymous on the listeners that they use among themselves.
    "super.users": "User:admin;User:ANONYMOUS",
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
    "log.cleaner.backoff.ms": 1000,
    # The default would take half of the heap.
    "log.cleaner.dedupe.buffer.size": 4 << 20,
}


class SecuredKafka:
    """Brokers from 1 on, with their own authority and the super user `admin`."""

    password = "password-of-kafka"

    def __init__(self, folder, settings, count=3):
        self.folder, self.authority = folder, Authority(folder / "certs")
        self._ports = {number: free_port() for number in range(1, count + 1)}
        self.kafka = ",".join(f"{HOST}:{port}" for port in self._ports.values())
        self._running = {}
        pair, keystore = self.authority.node(), folder / "keystore.pem"
        keystore.write_text(Path(pair.key).read_text() + Path(pair.cert).read_text())
        voters = {number: f"{HOST}:{free_port()}" for number in self._ports}
        for number, port in self._ports.items():
            own = {
                "node.id": number,
                "default.replication.factor": count,
                "offsets.topic.replication.factor": count,
                "transaction.state.log.replication.factor": count,
                "min.insync.replicas": min(count, 2),
                "transaction.state.log.min.isr": min(count, 2),
                "controller.quorum.voters": ",".join(f"{n}@{at}" for n, at in voters.items()),
                "listeners": f"SASL_SSL://{HOST}:{port},PLAINTEXT://{HOST}:{free_port()},"
                f"CONTROLLER://{voters[number]}",
                "log.dirs": folder / f"data-{number}",
                "ssl.keystore.location": keystore,
            }
            write_properties(self._config(number), _SETTINGS | settings | own)

    def _config(self, number):
        return self.folder / f"kafka-{number}.properties"

    def __enter__(self):
        command = java("kafka.tools.StorageTool", "format", "--cluster-id=" + "logd" * 5 + "AA")
        command.append(f"--add-scram=SCRAM-SHA-512=[name=admin,password={self.password}]")
        for number in self._ports:
            subprocess.run([*command, "-c", self._config(number)], check=True)
        try:
            self.start_missing()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for number in list(self._running):
            self.kill_node(number)

    def start_missing(self):
        for number in self._ports.keys() - self._running.keys():
            self._running[number] = broker = Processes(self.folder)
            broker.start(f"kafka-{number}", java("-Xmx512m", "kafka.Kafka", self._config(number)))
        for number, port in self._ports.items():
            self._running[number].wait_for_port(port, _START_S)

    def kill_node(self, number):
        self._running.pop(number).kill()

    def cut_in_half(self, number, topic):
        """Take the end off partition 0 on a dead broker, as a power loss can."""
        [segment] = (self.folder / f"data-{number}" / f"{topic}-0").glob("*.log")
        os.truncate(segment, segment.stat().st_size // 2)

    def install_scripts(self, folder):
        """Write Kafka's commands, which its jars come without, and `admin.properties` for them."""
        for name, main in _SCRIPTS.items():
            (folder / name).write_text(f'#!/bin/sh\nexec {shlex.join(java(main))} "$@"\n')
            (folder / name).chmod(0o755)
        write_properties(folder / "admin.properties", java_login(self))


def java_login(cluster):
    """The properties with which a Java client is the cluster's super user."""
    return {
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": cluster.authority.ca,
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.jaas.config": f'{_SCRAM} username="admin" password="{cluster.password}";',
    }


def write_properties(file, settings):
    file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
