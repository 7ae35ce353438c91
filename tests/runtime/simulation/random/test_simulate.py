"""`@simulate` runs a test once for each seed."""

from pathlib import Path

import pytest

from bloomish import simulate
from bloomish.programs import user_names
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from tests.runtime.simulation import planted


@simulate(planted.patient, coordinate=False, seeds=10, faults="network,restart=1")
def test_a_patient_client_is_answered(run: SimulatedRun, tmp_path: Path) -> None:
    assert tmp_path.is_dir()  # fixtures come after the run
    run.insert("client-0", "want", (1,))
    run.go(0.5)
    run.quiet()
    wanted = run.rows("client-0", "open")
    assert run.rows("client-0", "done") == wanted


class TestInAClass:
    @simulate(planted.patient, coordinate=False, seeds=2, faults="none")
    def test_a_method_gets_its_object_too(self, run: SimulatedRun, tmp_path: Path) -> None:
        assert isinstance(self, TestInAClass) and tmp_path.is_dir()
        assert run.nodes


def test_a_failure_is_shrunk_and_says_how_to_replay_it() -> None:
    def arrives(run: SimulatedRun) -> None:
        run.insert("client-0", "want", (1,))
        run.quiet()
        assert run.rows("server-0", "seen") == [(1,)], "not seen"

    with pytest.raises(AssertionError) as caught:
        simulate(planted.hasty, coordinate=False, seeds=100, faults="loss=0.2,restart=0")(arrives)()
    text = str(caught.value)
    assert "faults: drop client-0>server-0#1\n" in text and "schedule=" in text
    with pytest.raises(AssertionError, match="not seen"):
        simulate(planted.hasty, coordinate=False, seeds=[0], schedule="drop client-0>server-0#1")(
            arrives
        )()
    simulate(planted.hasty, coordinate=False, seeds=[0], schedule="")(arrives)()


def test_shrinking_keeps_the_failure() -> None:
    """With this seed both requests are lost.  Losing only one of them fails at another line."""

    def arrive(run: SimulatedRun) -> None:
        run.insert("client-0", "want", (1,))
        run.go(1)
        run.insert("client-0", "want", (2,))
        run.quiet()
        seen = run.rows("server-0", "seen")
        assert seen, "none"
        assert len(seen) == 2, "only one"

    with pytest.raises(AssertionError) as caught:
        simulate(planted.hasty, coordinate=False, seeds=[2], faults="loss=0.5")(arrive)()
    assert str(caught.value).startswith("none\n")
    assert "drop client-0>server-0#1; drop client-0>server-0#2" in str(caught.value)


def test_declared_properties_are_checked() -> None:
    def stand(run: SimulatedRun) -> None:
        run.insert("candidate-0", "stand", (1,))
        run.insert("candidate-1", "stand", (1,))
        run.quiet()

    with pytest.raises(AssertionError, match="torn"):
        simulate(planted.forgetful, coordinate=False, seeds=200, faults="default,restart=3")(
            stand
        )()


@pytest.mark.slow
@pytest.mark.parametrize("target", [user_names.cluster, "bloomish.programs.user_names"])
def test_coordination_can_be_inserted_first(target: object) -> None:
    def one_owner(run: SimulatedRun) -> None:
        run.insert("client-0", "want", ("ada", "x"))
        run.insert("client-1", "want", ("ada", "y"))
        run.quiet()
        owners = [run.rows(f"registry-{number}", "owners") for number in range(3)]
        assert len(owners[0]) == 1 and owners == [owners[0]] * 3

    simulate(target, coordinate=True, seeds=3, faults="network")(one_owner)()
