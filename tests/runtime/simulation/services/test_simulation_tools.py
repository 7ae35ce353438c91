"""`sim`, `explore` and `@simulate` on services."""

import json
from datetime import timedelta

import pytest
from click.testing import CliRunner

from bloomish import (
    Cluster,
    Key,
    Refused,
    Service,
    _,
    now,
    operation,
    query,
    simulate,
    table,
    timer,
    variables,
)
from bloomish.cli.explore import explore
from bloomish.cli.sim import sim
from bloomish.programs.services.tickets import Tickets

until, user = variables("until user")
NEVER = """
from bloomish import *

k = variables("k")


class Never(Service, offline=True):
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


@pytest.mark.slow
@pytest.mark.parametrize("command", [sim, explore])
def test_an_operation_that_never_succeeds_is_not_tested(command, tmp_path):
    (file := tmp_path / "never.py").write_text(NEVER)
    found = report(command, str(file), "--seed", "0")
    assert found["status"] == 3
    assert [one["property"] for one in found.get("services", [found])[0]["untested"]] == ["never"]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("rule", ["rows(1 // (k - k)) <+ never(k)", "ask.answer(k // 0) <= ask(k)"])
def test_explore_shows_the_error_of_a_call_that_always_fails(rule, tmp_path):
    source = NEVER.replace('never.refuse("no") <= never(_)', "ask = query(k=int).returns(n=int)")
    (file := tmp_path / "fails.py").write_text(f"{source}    {rule}\n")
    ((failure,),) = (one["failures"] for one in report(explore, str(file))["services"])
    assert failure.startswith(("never(", "ask(")) and "by zero" in failure


# fmt: off
class Passes(Service, offline=True):
    passes = table(user=Key(str), until=float)
    issue = operation(user=str)
    expire = timer(user=str)
    valid = query().returns(user=str)

    passes(user, now() + 86_400) <+- issue(user)
    expire.due(user) <= passes(user, until) & (until <= now())
    passes(user) <- expire(user)
    valid.answer(user) <= passes(user, _)
# fmt: on


@pytest.mark.slow
@simulate(Cluster(gate=Passes * 3), seeds=3, faults="loss=0.05")
def test_a_jump_lets_a_pass_of_a_day_expire(run):
    run.ask("gate-0", "issue", "ada")
    run.jump(timedelta(hours=23, minutes=59))
    assert run.ask("gate-2", "valid", latest=True).rows == [("ada",)]
    run.jump(65)
    assert run.ask("gate-1", "valid", latest=True).rows == []
    assert run.world.now < 60_000_000


@pytest.mark.slow
@simulate(Cluster(gate=Passes * 3), seeds=4, faults="overload,slow=4,burst=4")
def test_a_service_recovers_from_slow_replicas_and_bursts(run):
    users = [f"user {number}" for number in range(12)]
    for call in [run.call(f"gate-{at % 3}", "issue", user) for at, user in enumerate(users)]:
        call.result()
    assert sorted(run.ask("gate-1", "valid", latest=True).rows) == sorted(zip(users))


@pytest.mark.slow
def test_explore_tries_the_free_operations():
    found = report(explore, "bloomish.programs.services.bank")
    (bank,) = found["services"]
    assert (found["status"], bank["free"]) == (0, ["deposit", "open_account"]) and bank["pairs"]


@pytest.mark.slow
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
