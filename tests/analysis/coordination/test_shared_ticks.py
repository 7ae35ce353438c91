"""Commands that touch different keys share a tick, and the result is that of one tick for each."""
# fmt: off

import random
from collections.abc import Sequence

import pytest

from bloomish import (
    Address,
    Any,
    Key,
    Max,
    Program,
    SetUnion,
    _,
    argmax,
    channel,
    const,
    coordinate,
    each,
    function,
    index,
    notin,
    output,
    scratch,
    sum_,
    table,
    tick_number,
    variables,
)
from bloomish.analysis.check_pipeline import Checkable
from bloomish.analysis.report.plan_report import render as rendered
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import TextWriter
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from tests.analysis.coordination.sample import as_copies, sampled
from tests.analysis.coordination.turns import (
    TOUCHED,
    NeverAtRest,
    Ordered,
    applied,
    commands,
    one_by_one,
    ordered,
)
from tests.analysis.mutants import mutant
from tests.programs.micro.unsettled import M21

k, n, other, v, xs = variables("k n other v xs")


class Wire(Program):
    cmd = channel(to=Address, k=int, v=int)
    answer = channel(to=Address, who=int, v=int)


class Account(Wire):
    """The program that should profit."""

    balance = table(k=Key(int), v=int)
    done = output(k=int, v=int)

    balance(k, v) <+- Wire.cmd(_, k, v) & notin(balance(k, _))
    balance(k, n + v) <+- Wire.cmd(_, k, v) & balance(k, n)
    done(k, v) <= Wire.cmd(_, k, v)


class Numbers(Wire):
    """All commands take their number from one counter."""

    next = table(one=Key(int), n=int)
    given_ = table(k=int, n=int)

    next <= [(0, 1)]
    given_(k, n) <+ Wire.cmd(_, k, _) & next(0, n)
    next(0, n + 1) <+- Wire.cmd(_, _, _) & next(0, n)


class Ranks(Wire):
    """The rows of all commands of a tick are numbered together."""

    ranks = table(k=Key(int), n=int)

    ranks(k, index(k)) <+- Wire.cmd(_, k, _)


class Seats(Wire):
    """A person may have one seat only."""

    seat = table(k=Key(int), who=int)

    seat(k, v) <+ Wire.cmd(_, k, v) & notin(seat(_, v)) & notin(seat(k, _))


class Peak(Wire):
    """Remembers the greatest sum that there ever was."""

    balance = table(k=Key(int), v=int)
    total = output(one=int, v=int)
    peak = table(one=Key(int), v=Max(int))

    balance(k, v) <+- Wire.cmd(_, k, v)
    total(0, sum_(v)) <= balance(_, v)
    peak(0, v) <= total(0, v)


class Answers(Wire):
    """Two commands may have the same answer."""

    balance = table(k=Key(int), v=int)
    done = output(v=int)

    balance(k, v) <+- Wire.cmd(_, k, v)
    done(v) <= Wire.cmd(_, _, v)


class Ticks(Wire):
    stamped = table(k=Key(int), n=int)

    stamped(k, tick_number()) <+- Wire.cmd(_, k, _)


class OneRow(Wire):
    """The last command wins."""

    last = table(one=Key(int), k=int)

    last(0, k) <+- Wire.cmd(_, k, _)


class Winner(Wire):
    winners = table(k=int)

    winners(argmax(k, by=v)) <+ Wire.cmd(_, k, v)


class Door(Wire):
    """Opens two ticks after the command."""

    opening = table(k=int)
    open_ = table(k=int)
    refused = output(k=int, v=int)

    opening(k) <+ Wire.cmd(_, k, _)
    open_(k) <+ opening(k)
    refused(k, v) <= Wire.cmd(_, k, v) & notin(open_(k))


class Locked(Wire):
    """A command has no effect if one of another kind comes with it."""

    lock = channel(to=Address, k=int)
    value = table(k=Key(int), v=int)
    locked = table(k=int)

    value(k, v) <+- Wire.cmd(_, k, v) & notin(lock(_, _))
    locked(k) <+ lock(_, k)


class LockedInView(Wire):
    """As `Locked`, but a view looks for the other command."""

    lock = channel(to=Address, k=int)
    value = table(k=Key(int), v=int)
    locked = table(k=int)
    free = scratch(k=int, v=int)

    value <= [(0, 0), (1, 0), (2, 0)]
    free(k, v) <= value(k, v) & notin(lock(_, _))
    value(k, n + v + 1) <+- Wire.cmd(_, k, v) & free(k, n)
    locked(k) <+ lock(_, k)


TRAPS = (Numbers, Ranks, Seats, Peak, Answers, Ticks, OneRow, Winner, Door, Locked, LockedInView)


def compared(roles: Sequence[Ordered], seed: int, count: int = 8) -> str:
    """Apply random commands in both ways, and fail if the results differ."""
    found = "one by one"
    rng = random.Random(seed)
    for role in roles:
        chosen = commands(role, rng, count)
        try:
            apart = applied(one_by_one(role), chosen)
        except (NeverAtRest, UnrecoverableTick):
            return "goes on for ever, or fails"
        if apart.failures:
            return "some fail"  # if two commands exclude each other, another one may win
        together = applied(role, chosen)
        assert together.tables == apart.tables
        assert together.events == apart.events
        assert together.sent == apart.sent
        assert together.ticks <= apart.ticks
        if together.ticks < apart.ticks:
            found = "together"
    return found


@pytest.mark.slow
@pytest.mark.parametrize("program", TRAPS, ids=lambda program: program.__name__)
def test_no_program_shows_that_commands_share_ticks(program: type[Program]) -> None:
    roles = ordered(program)
    for seed in range(4):
        compared(roles, seed)


MIXED = 48081
"""The seed of a program with a view of rows of commands and of a table."""
SHIPPED = ("cart:destructive", "register", "first_come_lock", "user_names", "state", "state.map")
"""Programs that get a log.  The one server of `kvs` gets a queue, which `ordered` leaves out."""


@pytest.mark.slow
@pytest.mark.parametrize("name", sampled(SHIPPED, 7, "user_names".__eq__))
def test_shipped_programs_save_ticks(name: str) -> None:
    roles = ordered(f"bloomish.programs.{name}")
    assert "together" in {compared(roles, seed) for seed in range(10)}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("seed", sampled((MIXED, *range(400)), 80, MIXED.__eq__))
def test_random_programs_do_not_show_it(seed: int) -> None:
    try:
        roles = ordered(mutant(seed))
    except BloomishError:
        return
    compared(roles, seed)


# ------------------------------------------------------------------ the keys of commands


class Transfers(Program):
    """A transfer touches two accounts, and a close touches some."""

    move = channel(to=Address, source=int, target=int, v=int)
    close = channel(to=Address, request=int, closed=SetUnion(int))
    balance = table(k=Key(int), v=int)

    balance <= [(1, 10), (2, 10)]
    balance(k, v - n) <+- move(_, k, other, n) & balance(k, v) & (k != other)
    balance(k, v + n) <+- move(_, other, k, n) & balance(k, v) & (k != other)
    balance(k, v) <- close(_, _, xs) & each(k, xs) & balance(k, v)


class Anything(Program):
    """Clients may send something that has no elements."""

    close = channel(to=Address, closed=Any)
    balance = table(k=Key(int), v=int)
    opened = channel(to=Address, k=int, v=int)

    balance(k, v) <+- opened(_, k, v)
    balance(k, v) <- close(_, xs) & each(k, xs) & balance(k, v)


def keys(target: Checkable) -> set[str]:
    """Return the keys of all commands, as text."""
    made = coordinate(as_copies(target, 3), log="sequencer")
    rules = [rule for role in made.deployed.deployment.roles for rule in role.program.rules]
    write = TextWriter()
    return {write.expr(rule.args[1]) for rule in rules if rule.head == TOUCHED}


@pytest.mark.slow
def test_the_keys_of_a_command_are_all_rows_that_it_touches() -> None:
    assert keys(Transfers) == {
        "(field(command, 1, int), field(command, 2, int))", "(field(command, 1, int),)",
        "(part_1,)",
    }  # fmt: skip


@pytest.mark.slow
def test_a_command_whose_keys_may_be_missing_is_applied_alone() -> None:
    """It has to reach the log, because only there it is skipped."""
    assert keys(Anything) == {"(field(command, 1, int),)"}


class Reachable(Wire):
    """A command marks a row for all that can be reached from its value."""

    edge = const(v=int, n=int)
    reached = scratch(k=int, v=int)
    marks = table(k=Key(int), v=Max(int))

    edge <= [(1, 2), (2, 3)]
    reached(k, v) <= Wire.cmd(_, k, v)
    reached(k, n) <= reached(k, v) & edge(v, n)
    marks(k, n) <- marks(k, n) & Wire.cmd(_, k, _)
    marks(k, v) <+ reached(k, v)


@pytest.mark.slow
def test_a_view_that_depends_on_itself_keeps_the_keys_of_its_command() -> None:
    assert keys(Reachable) == {"(field(command, 1, int),)"}


@pytest.mark.slow
def test_a_command_that_is_applied_alone_keeps_no_other_from_sharing_ticks() -> None:
    assert keys(M21) == {"(field(command, 1, int),)"}


@pytest.mark.slow
def test_the_plan_says_which_commands_share_ticks() -> None:
    plan = rendered(coordinate("bloomish.programs.cart:destructive"), details=True)
    assert "one for all waiting commands with different keys, for Shop.act, Shop.checkout" in plan


@function
def quotient(v: int, n: int) -> int:
    return v // n


class Division(Wire):
    """A command may fail."""

    results = table(k=Key(int), v=int)

    results(k, quotient(6, v)) <+- Wire.cmd(_, k, v)


@pytest.mark.slow
def test_only_the_commands_that_fail_are_skipped() -> None:
    (role,) = ordered(Division)
    result = applied(role, [("Wire.cmd", n, n % 3) for n in range(9)])
    assert result.tables["results"] == [(n, 6 // (n % 3)) for n in range(9) if n % 3]
    assert result.ticks < 9


@pytest.mark.slow
def test_many_failures_end_the_search_for_the_commands_to_blame() -> None:
    """Finding each of them takes time, so all commands after the 64th failure are skipped."""
    (role,) = ordered(Division)
    result = applied(role, [("Wire.cmd", n, n // 10 % 2) for n in range(200)])
    assert result.tables["results"] == [(n, 6) for n in range(130) if n // 10 % 2]
