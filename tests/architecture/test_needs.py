"""What a machine lacks is a skip for a developer, and a failure in CI."""

import pytest

from tests.support.needs import need, need_program


@pytest.mark.parametrize(("ci", "outcome"), [("", "Skipped"), ("true", "Failed")])
def test_a_lack_ends_the_test_with_its_reason(monkeypatch, ci, outcome):
    monkeypatch.setenv("CI", ci)
    with pytest.raises(BaseException, match="no no-such-program: install its-package") as ended:
        need_program("no-such-program", "its-package")
    assert ended.typename == outcome


def test_what_is_there_ends_nothing(monkeypatch):
    monkeypatch.setenv("CI", "true")
    need(True, "is not said")
    assert need_program("sh").endswith("/sh")
