"""A source and a target in processes of their own, and the commands between them."""

import contextlib
import itertools
import json
import shlex

from logd_client import Admin, TopicPartition

from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.mirror import MirrorProcess
from tests.support.nodes import RealNode
from tests.support.quorum import wait_for


class Side:
    def __init__(self, node, admin, folder):
        self.node, self.admin = node, admin
        self.shell = Shell(clean_environ(folder) | {"LOGD_BOOTSTRAP": node.address})

    def run(self, line, code=0, stdin=""):
        """Returns stdout and stderr."""
        done = self.shell.run(*shlex.split(line), stdin=stdin.encode())
        assert done.returncode == code, done
        return done.stdout.decode(), done.stderr.decode()

    def json(self, line, code=0):
        return json.loads(self.run(f"{line} -F json", code)[0])

    def create(self, topic, values="", **options):
        self.admin.create_topic(topic, partitions=1, **options)
        self.write(topic, values)

    def write(self, topic, values, partition=0, code=0):
        """One record for each character."""
        lines = "".join(f"{each}\n" for each in values)
        return self.run(f"produce {topic} -p {partition}", code, lines)[1]

    def read(self, topic, partition=0):
        return self.run(f"consume {topic} -p {partition} -o start -e")[0].replace("\n", "")

    def commit(self, group, topic, offset):
        self.admin.alter_group_offsets(group, {TopicPartition(topic, 0): offset}, dry_run=False)

    def position(self, group, topic):
        return self.admin.group_offsets(group).get(TopicPartition(topic, 0))


class Clusters:
    def __init__(self, old, new, folder):
        self.old, self.new = old, new
        self.source = f"--from {old.node.kafka}"
        self._logs = (folder / f"mirror-{number}.log" for number in itertools.count())

    def mirror(self, *topics):
        flags = [*self.source.split(), *(f"--topic={each}" for each in topics)]
        return MirrorProcess(flags, self.new.shell.environ, next(self._logs))

    def status(self, topic, flags=""):
        """Empty while the command fails."""
        done = self.new.shell.run(*f"mirror status --topic {topic} -F json {flags}".split())
        return json.loads(done.stdout)["topics"][0] if done.stdout else {}

    def wait_state(self, topic, state):
        wait_for(f"{topic} is {state}", lambda: self.status(topic).get("state") == state)

    def wait_copied(self, mirror, *topics):
        def are_copied():
            mirror.check_alive()
            return all(self.status(each, self.source).get("lag") == 0 for each in topics)

        mirror.wait_logged("created")
        wait_for("the lag is 0", are_copied)

    def copied(self, **topics):
        """Create topics with these values, and leave their copies without a mirror."""
        for topic, values in topics.items():
            self.old.create(topic, values)
        with self.mirror(*topics) as mirror:
            self.wait_copied(mirror, *topics)
            mirror.stop()

    def finish(self, topic, flags="", code=0):
        """Returns stderr."""
        return self.new.run(f"mirror finish {self.source} --topic {topic} -y {flags}", code)[1]


@contextlib.contextmanager
def two_clusters(folder):
    with (
        RealNode(folder / "old").with_kafka() as old,
        RealNode(folder / "new").with_kafka() as new,
        Admin(old.address) as old_admin,
        Admin(new.address) as new_admin,
    ):
        yield Clusters(Side(old, old_admin, folder), Side(new, new_admin, folder), folder)
