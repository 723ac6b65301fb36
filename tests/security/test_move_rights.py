"""`logd queue move` and `queue create` need their rights, under the names that users know."""

from tests.support.secured_by_commands import secured_node

OLD, NEW = "amq.vhost/shop/old", "amq.vhost/shop/new"
RIGHTS = [("READ", OLD), ("DELETE", OLD), ("WRITE", NEW), ("DESCRIBE_CONFIGS", NEW)]


def test_without_any_one_right_a_move_changes_nothing():
    with secured_node() as node:
        owner = node.shell(node.user("--vhost shop"))
        owner.out("queue", "create", OLD, NEW)
        assert owner.run("queue", "create", "amq.vhost/other/q").returncode == 5
        node.do(f"queue add {OLD} task --id j")
        for missing in [*RIGHTS, None]:
            user = node.user()
            for operation, queue in set(RIGHTS) - {missing}:
                node.do(f"acl allow {user} --operation {operation} --topic {queue}")
            done = node.shell(user).run("queue", "move", OLD, "--to", NEW)
            assert done.returncode == (5 if missing else 0), done.stderr
            ids = [node.do(f"queue jobs {each} -F name").strip() for each in (OLD, NEW)]
            assert ids == (["j", ""] if missing else ["", "j"])
        owner.out("queue", "move", NEW, "--to", OLD)
