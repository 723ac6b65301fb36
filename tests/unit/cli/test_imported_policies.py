"""An import leaves each queue and exchange with the policy that RabbitMQ gives it."""

import pytest

from logd.definitions.document import BadDefinitions, Document
from logd.definitions.plan import Plan
from logd.definitions.policies import plan_policies
from logd.metadata import ClusterImage
from logd.model.policies import checked_policy, choose_policy

TARGETS = ("classic", "quorum", "exchange")


class Policies(list):
    def set_policy(self, name, pattern, definition, *, vhost, **options):
        self.append(checked_policy(vhost, name, pattern, definition, **options))


def imported(first, names):
    second = {"vhost": "/", "name": "b", "pattern": "", "definition": {"message-ttl": 1}}
    queues = [{"vhost": "/", "name": name} for name in names]
    document = Document({"policies": [second, second | {"name": "a"} | first], "queues": queues})
    plan_policies(found := Policies(), ClusterImage(), document, plan := Plan())
    for change in plan.changes:
        change.make()
    return found


@pytest.mark.parametrize(
    ("first", "winners"),
    [
        ({"definition": {"federation-upstream-set": "all"}}, "aaa"),
        ({"definition": {"ha-mode": "all"}}, "aba"),
        ({"definition": {"ha-mode": "all"}, "apply-to": "queues"}, "abb"),
        ({"definition": {"ha-mode": "all", "alternate-exchange": "x"}}, "aba"),
        ({"definition": {"max-age": "1D"}}, "bba"),
        ({"pattern": r"(.)\1", "apply-to": "queues"}, "aab"),
        ({"pattern": r"^(.)\1"}, "bbb"),
    ],
)
def test_no_other_policy_takes_over(first, winners):
    policies = imported(first, [name := "tee für-2.*", "tea"])
    assert "".join(choose_policy(policies, each, name).name for each in TARGETS) == winners


def test_a_pattern_that_no_list_of_names_can_replace_is_refused():
    with pytest.raises(BadDefinitions, match="another policy would apply in its place"):
        imported({"pattern": r"(.)\1"}, [f"tee-{number}" for number in range(1_000)])
