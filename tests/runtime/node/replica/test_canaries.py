"""A canary that is taken back no longer counts towards an upgrade."""

import pytest

from tests.operations.runs import Run, software
from tests.operations.workloads import WORKLOADS


def restart(run, machine, version):
    machine.crash()
    machine.installed = version
    machine.start()
    run._wait("health", run._is_healthy)
    run.world.run(1.0)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["coordinated", "service"])
def test_canaries_one_after_the_other_are_no_upgrade(name):
    run = Run(WORKLOADS[name](), software(name), seed=1)
    run.faulty = False
    run.found()
    run._wait("health", run._is_healthy)
    leader, *followers = sorted(run._machines(), key=lambda one: not one.rows("ready"))
    for machine in followers:
        restart(run, machine, "2")
        restart(run, machine, "1")
    # A restart would make the leader forget all offers, so it gets its own while it runs.
    leader.insert(run.software.log + "offers", ("2",))
    run.world.run(2.0)
    assert not run.world.happened["switch"]
    for machine in followers:
        restart(run, machine, "2")
    run._wait("switch", lambda: all(one.runs == "2" for one in followers))
