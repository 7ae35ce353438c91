"""`sim`, `explore` and `@simulate` on services."""

import json

import pytest
from click.testing import CliRunner

from bloomish import Cluster, Refused, simulate
from bloomish.cli.explore import explore
from bloomish.cli.sim import sim
from bloomish.programs.services.tickets import Tickets

NEVER = """
from bloomish import *

k = variables("k")


class Never(Service):
    rows = table(k=int)
    add = operation(k=int)
    never = operation(k=int)
    rows(k) <+ add(k)
    never.refuse("no") <= never(_)
"""


def report(command, *args):
    done = CliRunner().invoke(command, [*args, "--format", "json"], catch_exceptions=False)
    return json.loads(done.stdout)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(("name", "seeds"), [("tickets", "12"), ("shop", "3"), ("tpcc", "3")])
def test_sim_reaches_success_in_every_operation(name, seeds):
    found = report(sim, f"bloomish.programs.services.{name}", "--seeds", seeds, "--rows", "4")
    assert (found["status"], found["violations"], found["untested"]) == (0, [], [])


@pytest.mark.parametrize("command", [sim, explore])
def test_an_operation_that_never_succeeds_is_not_tested(command, tmp_path):
    (file := tmp_path / "never.py").write_text(NEVER)
    found = report(command, str(file), "--seed", "0")
    assert found["status"] == 3
    assert [one["property"] for one in found.get("services", [found])[0]["untested"]] == ["never"]


def test_explore_tries_the_free_operations():
    found = report(explore, "bloomish.programs.services.bank")
    (bank,) = found["services"]
    assert (found["status"], bank["free"]) == (0, ["deposit", "open_account"]) and bank["pairs"]


@simulate(Cluster(shop=Tickets * 3), seeds=2, faults="loss=0.1")
def test_a_hold_expires_and_goes_to_whoever_waits(run):
    run.ask("shop-0", "add_seat", 12)
    run.quiet()
    calls = [run.call(f"shop-{n}", "hold", 12, user, 2.0) for n, user in enumerate(("ada", "bo"))]
    with pytest.raises(Refused, match="taken"):
        for call in calls:
            call.result()
    run.ask("shop-2", "wait", 12, "cy", seconds=60.0)
    run.go(4.0)
    run.ask("shop-1", "pay", 12, "cy")
    assert run.ask("shop-0", "seats_of", "cy").rows == [(12, True)]
