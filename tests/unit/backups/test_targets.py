"""The targets and variables that are refused before an S3 client exists."""

import pytest

from logd.buckets.locations import check_variables, parse_target
from logd.reports.errors import UsageProblem

KEYS = {"AWS_ACCESS_KEY_ID": "hush-id", "AWS_SECRET_ACCESS_KEY": "hush"}


@pytest.mark.parametrize(
    ("target", "location"),
    [
        ("s3://b", ("b", "")),
        ("S3://b/x/y/", ("b", "x/y")),
        ("/backups", None),
        ("C://backups", None),
        ("./s3://b", None),
        ("./s3:/b", None),
        ("monday-12:00/b", None),
    ],
)
def test_a_target_is_a_prefix_or_a_directory(target, location):
    assert parse_target(target) == location


@pytest.mark.parametrize(
    "target",
    [
        "gs://b/hush",
        "https://id:hush@b",
        "s3://",
        "s3:/b/hush",
        "S3:b/hush",
        " s3://b/hush",
        "gs:/b/hush",
        "s3://id:hush@b/p",
        "s3://id:hush/more@b/p",
        "s3://b/p?key=hush",
        "s3://b//p",
        "s3://b/../p",
        "s3://b/p\n",
    ],
)
def test_another_url_is_refused_and_not_repeated(target):
    with pytest.raises(UsageProblem) as refused:
        parse_target(target)
    assert "hush" not in str(refused.value)


@pytest.mark.parametrize(
    ("environ", "says"),
    [
        ({"AWS_PROFILE": "shop"}, "needs keys.*--machine-role"),
        (KEYS | {"AWS_SECRET_ACCESS_KEY": ""}, "set AWS_SECRET_ACCESS_KEY,"),
        (KEYS | {"AWS_SESSION_TOKEN": "hush\n"}, "AWS_SESSION_TOKEN contains a line break"),
        (KEYS | {"AWS_REGION": "eu west"}, "must be a name"),
        (KEYS | {"AWS_ENDPOINT_URL": "https://localhost:99999"}, "must be a URL"),
        (KEYS | {"AWS_ENDPOINT_URL": "localhost:9000"}, "must be a URL"),
        (KEYS | {"AWS_ENDPOINT_URL": "https://id:hush@localhost"}, "without keys"),
        (KEYS | {"AWS_ENDPOINT_URL_S3": "http://localhost"}, "AWS_ALLOW_HTTP=true"),
    ],
)
def test_missing_keys_and_wrong_variables_are_refused(environ, says):
    with pytest.raises(UsageProblem, match=says) as refused:
        check_variables(environ, machine_role=False)
    assert "hush" not in str(refused.value)


def test_the_role_replaces_the_keys():
    check_variables({}, machine_role=True)
    check_variables(KEYS, machine_role=False)
    with pytest.raises(UsageProblem, match="takes no keys"):
        check_variables(KEYS, machine_role=True)
