"""The assertions that other projects use in their tests."""

from importlib.metadata import entry_points

import pytest

from bloomish.analysis.pytest_plugin import (
    assert_coordination_free,
    assert_monotone,
    assert_verdict,
)
from tests.programs.micro import growing, unsettled

pytest_plugins = ["pytester"]
PLUGIN = "bloomish.analysis.pytest_plugin"


def test_what_holds_passes() -> None:
    assert_monotone(growing.M31, "elected")
    assert_coordination_free(unsettled.M8, "live")
    assert_verdict(unsettled.M36, "answer", "snapshot")


def test_what_does_not_hold_fails_with_the_point_of_order() -> None:
    with pytest.raises(pytest.fail.Exception) as caught:
        assert_monotone(unsettled.M26, "reports")
    said = str(caught.value)
    assert said.startswith("reports is not monotone")
    assert "report(peer, x) <~ live(x) & peers(peer)" in said
    assert "fix" in said


@pytest.mark.slow
def test_agreement_without_coordination_is_free_of_it() -> None:
    assert_coordination_free("bloomish.programs.state.set")
    assert_coordination_free("bloomish.programs.state.set", "items")


def test_a_whole_program_fails_with_what_needs_coordination() -> None:
    with pytest.raises(pytest.fail.Exception) as caught:
        assert_coordination_free(unsettled.M26)
    assert str(caught.value).startswith("reports  needs coordination")


def test_an_unknown_collection_fails_with_what_there_is() -> None:
    with pytest.raises(pytest.fail.Exception, match="there is one on log"):
        assert_monotone(growing.M1, "logg")


@pytest.mark.slow
def test_the_fixtures_of_the_plugin(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        from bloomish import Address, Key, Program, _, channel, table, variables

        k, v, x = variables("k v x")


        class Kept(Program):
            msg = channel(to=Address, k=int, v=int)
            note = channel(to=Address, k=int, v=int)
            log = table(k=int, v=int)
            reg = table(k=Key(int), v=int)

            log(k, v) <= note(_, k, v)
            reg(k, v) <+- msg(_, k, v)


        def test_right(assert_monotone):
            assert_monotone(Kept, "log")


        def test_wrong(assert_coordination_free):
            assert_coordination_free(Kept, "reg")
        """
    )
    installed = any(one.value == PLUGIN for one in entry_points(group="pytest11"))
    given = () if installed else ("-p", PLUGIN)
    result = pytester.runpytest(*given, "-p", "no:cacheprovider", "-p", "no:schemathesis", "-q")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*reg  needs coordination*", "*overwrite*"])


def test_the_verdict_on_an_operation_is_its_class(assert_verdict, assert_coordination_free) -> None:
    bank = "bloomish.programs.services.bank"
    assert_coordination_free(bank, "deposit")
    assert_verdict(bank, "transfer", "ordered")
    with pytest.raises(pytest.fail.Exception, match="transfer"):
        assert_coordination_free(bank)


def test_pytest_does_not_rewrite_the_product():
    from bloomish.runtime.node import startup

    assert "@pytest_ar" in globals() and "@pytest_ar" not in vars(startup)
