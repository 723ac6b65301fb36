"""The tests of a release that fail on today's product although no program of that release does."""

from tests.compat.last_release.suite import Difference

#: By the release's commit.
DIFFERENCES = {
    "d1639c80": (
        *(
            Difference(
                f"tests.integration.jobs.test_stored_quota.{test}",
                "Expected regex: 'logd topic trim NAME --before end'",
                "It matches the wording of a hint. The error's class and code are the same.",
            )
            for test in (
                "test_jobs_that_send_one_job_each_drain",
                "test_beyond_the_reserve_a_job_waits_and_uses_no_attempt",
                "test_a_purge_and_a_trim_free_the_quota_within_seconds",
                "test_compaction_frees_the_quota_around_a_job_that_stays",
            )
        ),
        Difference(
            "tests.compat.kafka_clients.test_pages.test_the_list_of_served_requests",
            "Right contains 7 more items",
            "Its page lacks the seven requests of share groups. All others have the same versions.",
        ),
        Difference(
            "tests.integration.bullmq.test_package.test_the_package_passes_its_own_tests",
            "did not match the regular expression /LOGD_OAUTH_TOKEN_FILE is set/",
            "It expects the refusal of any token file. The package reads the file, and refuses "
            "this one because it is missing.",
        ),
    ),
}
