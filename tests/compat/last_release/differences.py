"""The tests of a release that fail on today's product although no program of that release does."""

from tests.compat.last_release.suite import Difference

_RESERVE = (
    "It raises the node's private count of queue memory, and expects a nearly empty queue to "
    "refuse jobs. Small queues have a reserve, so that full ones do not block them."
)

#: By the release's commit.
DIFFERENCES = {
    "bb9ac28e": (
        Difference(
            "tests.integration.jobs.test_follow_ups"
            ".test_a_follow_up_passes_the_refused_jobs_of_its_app",
            "assert not refused.done()",
            _RESERVE,
        ),
        Difference(
            "tests.integration.jobs.test_memory_budget.test_workers_go_on_far_beyond_the_budget",
            "DID NOT RAISE",
            _RESERVE,
        ),
        Difference(
            "tests.integration.jobs.test_memory_budget"
            ".test_children_stay_with_their_root_until_their_full_queue_is_worked_off",
            "assert 2 == 1",
            _RESERVE,
        ),
        Difference(
            "tests.integration.sql.test_mirrored_topic"
            ".test_a_database_goes_on_at_a_standby_and_stops_where_it_is_ahead",
            "copy_rest() missing 1 required positional argument: 'warn'",
            "It calls a function of the mirror's engine, which is not public.",
        ),
        Difference(
            "tests.compat.kafka_clients.test_pages.test_the_list_of_served_requests",
            "Omitting 46 identical items",
            "It compares the guide's 46 requests with the node's private table, which has all of "
            "them in the same versions, and four more.",
        ),
    ),
}
