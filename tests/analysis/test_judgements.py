"""What the analyzer says about many small programs stays as it was."""

import pytest

from tests.analysis.judgements import GROUPS, golden, is_worded, judgement, reports


def test_no_program_is_left_out() -> None:
    assert golden().keys() == set(GROUPS)


@pytest.mark.slow(quick=2)
@pytest.mark.sample(*GROUPS[::4])
@pytest.mark.parametrize("group", GROUPS)
def test_programs_are_judged_as_they_were(group: str) -> None:
    """If a change is meant, write the golden file anew, and read the difference."""
    for (text, report), before in zip(reports(group), golden()[group], strict=True):
        assert judgement(report) == before, f"{text}\npython -m tests.analysis.judgements"
        assert is_worded(report), text
