"""Commands that take rights away also find those that their node has not heard of yet."""

import pytest
from logd_client import Acl, Admin, VhostPermission
from typer.testing import CliRunner

from logd.cli.main import app
from logd.testing import run, serve

RULE = Acl("User:ann", "WRITE", "TOPIC", "orders")


def test_an_empty_change_brings_a_node_up_to_date():
    async def scenario(cluster):
        await cluster.admin().set_security_mode("report")
        await cluster.admin().delete_acls([])
        leader = cluster.leader()
        late = cluster.admin(node=(follower := leader % 3 + 1))
        cluster.isolate(follower)
        await cluster.admin(node=leader).create_acls([RULE])
        assert await late.list_acls() == []
        cluster.heal()
        await late.delete_acls([])
        assert await late.list_acls() == [RULE]

    run(scenario, nodes=3)


@pytest.mark.parametrize(("line", "left"), [("remove ann --all", []), ("revoke ann", [RULE])])
def test_a_command_reads_after_its_node_has_caught_up(monkeypatch, line, left):
    def arrive_with_the_first_change(self, rules):
        monkeypatch.setattr(Admin, "delete_acls", delete_acls)
        self.set_security_mode("report")
        self.create_acls([RULE])
        self.define_user("ann", permissions=[VhostPermission("/")])
        self.delete_acls(rules)

    delete_acls = Admin.delete_acls
    monkeypatch.setattr(Admin, "delete_acls", arrive_with_the_first_change)
    with serve() as node, Admin(node.grpc) as admin:
        done = CliRunner().invoke(app, ["acl", *line.split(), "-b", node.grpc])
        assert done.exit_code == 0, done.output
        assert (admin.list_acls(), admin.describe_user("ann").permissions) == (left, ())
