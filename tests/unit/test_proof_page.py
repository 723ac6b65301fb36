from tools.proof_page import render
from tools.proof_rows import by_row
from tools.proof_table import PROOFS


def test_the_rows_of_a_release_come_first_and_each_row_once():
    page = render({}, PROOFS)
    release, others = page.split("## Other proofs")
    # Of sick-trials, only one part is in the release set.
    for name in ("chaos", "sick-trials", "soak"):
        assert f"\n| {name} |" in release
    assert "\n| codec |" in others
    assert {page.count(f"\n| {name} |") for name in by_row(PROOFS)} == {1}
