"""A part of a transaction locks the rows that it touches, and no fewer."""

import random
from collections import Counter
from dataclasses import replace
from functools import cache
from itertools import combinations

import pytest

from benchmarks.programs import machines
from bloomish import coordinate, ir
from bloomish.analysis.coordinate import as_deployment
from bloomish.analysis.coordination.commit.lock_selection import LockSelection
from bloomish.analysis.coordination.editing.program_editing import replace_rules, role_of
from bloomish.analysis.coordination.facts.prepare_dry_run import DryRun
from bloomish.analysis.report.plan_report import render
from bloomish.programs.protocols.row_locks import RowLocks
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated
from tests.analysis.replayed_plans import check_steps

DEBIT = "value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)"
LOCKS = {
    "each table has its own key": ([DEBIT, "other(v, k) <+- a(_, k, v)"], "a by k and v"),
    "an absent row is locked": (
        [f"{DEBIT} & notin(other(v, _))", "other(k, v) <+- b(_, k, v)"],
        "a by k and v; b by k",
    ),
    "a table that no part writes needs no lock": (
        ["other <= [(1, 1)]", f"{DEBIT} & other(_, v)"],
        "a by k",
    ),
    "a column beside the key names no row": (
        [f"{DEBIT} & notin(other(_, v))", "other(k, v) <+- b(_, k, v)"],
        "a by k; b by k; a locks all of other: value_1",
    ),
    "a key that another row holds is not known": (
        ["value(m, n - v) <+- a(_, k, v) & other(k, m) & value(m, n)", "other <= [(0, 1), (1, 1)]"],
        "a locks all of value: value_1",
    ),
    "a computed key is not known": (
        ["value(k % 2, v) <+- a(_, k, v)"],
        "a locks all of value: value_1",
    ),
    "a converted key is not known": (
        ["level = table(k=Key(float), v=int)", "level(k, v) <+- a(_, k, v)"],
        "a locks all of level: level_1",
    ),
    "a fixed row": (
        [DEBIT, "value(0, v) <+- b(_, _, v)"],
        "a by k; b locks fixed rows of value: value_2",
    ),
    "a view of tables is locked by its key": (
        ["view(k, sum_(v)) <= seen(k, v)", "seen(k, v) <+ a(_, k, v) & notin(view(k, 1))"],
        "a by k",
    ),
    "a view whose key is no key of its table": (
        ["view(v, k) <= value(k, v)", "value(k, v) <+- a(_, k, v) & notin(view(v, _))"],
        "a locks all of view: value_1",
    ),
    "a total that is only shown": ([DEBIT, "done(0, sum_(v)) <= value(_, v)"], "a by k"),
    "a total that may overflow in the tick of a part": (
        ["seen(k, v) <= a(_, k, v)", "view(0, sum_(v)) <= seen(_, v)"],
        "a by (k, v); a locks all of view: view_1",
    ),
    "parts that would meet in a view": (
        [DEBIT, "view(v, count()) <= a(_, _, v)", "done(v, n) <= view(v, n)"],
        "a by k and v",
    ),
    "a rank depends on all rows": (
        [DEBIT, "done(k, index(k)) <= a(_, k, _)"],
        "a by k; a locks all of done: done_1",
    ),
    "a part that asks for no other part": (
        [f"{DEBIT} & notin(b(_, v, _))", "other(v, k) <+- b(_, k, v)"],
        "a by k and v; b by k and v",
    ),
    "equal replies must not become one": (
        [DEBIT, "answer(x, v, 0) <~ a(_, _, v) & tellers(x)"],
        "a by k and v",
    ),
    "an effect in a later tick": (
        ["view(v, k) <+ a(_, k, v)", "other(v, n + 1) <+- view(v, _) & other(v, n)", DEBIT],
        "a by k and v",
    ),
    "a rule that only reads tables": (
        [DEBIT, "gone(v, 0) <+ value(_, v)"],
        "a locks fixed rows of gone: gone_1",
    ),
    "each item of a list": (
        [
            "cart = input(items=list[int])",
            "value(k, n - 1) <+- cart(s) & each(k, s) & value(k, n)",
            DEBIT,
        ],
        "a by k; cart by items",
    ),
    "a timer that only reports": (
        [DEBIT, "answer(x, k, v) <~ beat(_) & value(k, v) & tellers(x)"],
        "a by k",
    ),
    "a timer that writes": (
        [DEBIT, "value(k, 9) <+- beat(_) & value(k, 0)", "other(k, v) <+- b(_, k, v)"],
        "b by k; a locks its node: value_1",
    ),
    "the clock": (
        [DEBIT, "done(k, v) <= a(_, k, v) & (now() > 5.0)"],
        "a locks its node: done_1",
    ),
}


class Bank:
    """A role with some rules, and the locks of its parts."""

    def __init__(self, rules):
        lines = "".join(f"    {rule}\n" for rule in rules)
        text = f"  bank:\n{lines}  teller:\n    done(k, v) <= answer(_, k, v)\n"
        self.program = role_of(as_deployment(Case("", text, {}).cluster()), "bank").program
        self.entries = [one for one in self.program.collections if one.name in ("a", "b", "cart")]
        trials = [DryRun(self.program, {entry.name}, "") for entry in self.entries]
        self.locks = LockSelection()
        self.locks.add_role("bank", self.program, self.entries, trials)

    def conflicts(self, parts):
        """Return the pairs of parts that the inserted rules keep apart."""
        module = RowLocks.ir
        parts_in = ir.Collection("given", "input", (ir.Column("part", ir.Plain("Any")),))
        part = (ir.Var("part"),)
        rules = [ir.Rule("", "present", part, "<=", (ir.Atom("given", part),))]
        for _, rule in self.locks.rules(""):
            first = replace(rule.body[0], collection="unlocked")
            rules.append(replace(rule, head="lock", body=(first, *rule.body[1:])))
        named = (replace(rule, name=f"added_{n}") for n, rule in enumerate(rules))
        collections = (*module.collections, parts_in)
        node = make_evaluator(ir.Program("locks", collections, (*module.rules, *named)))
        labels = {entry.name: entry.wire or entry.name for entry in self.entries}
        tuples = {("bank-0", labels[name], row, ""): (name, row) for name, row in parts}
        node.insert("given", [(one,) for one in tuples])
        node.tick()
        locks = node.contents("every_lock")
        return {
            (tuples[one], tuples[other])
            for one, held, _, _ in locks
            for other, _, excluded, _ in locks
            if held == excluded
        }

    def after(self, ticks):
        """Return the tables after some ticks, and all that was sent or shown; None if one fails."""
        node = make_evaluator(self.program, node="bank-0", rosters={"teller": ["teller-0"]})
        said = Counter()
        node.tick()
        for parts in ticks:
            for name, row in parts:
                node.insert(name, [row if name == "cart" else ("bank-0", *row)])
            for _ in range(4):
                try:
                    events = node.tick().events
                except TickFailed:
                    return None
                said.update((name, row) for name, rows in events.items() for row in rows)
                said.update(node.sends())
        tables = (one.name for one in self.program.collections if one.kind == "table")
        return {name: {*node.contents(name)} for name in tables}, said

    def check_unlocked_parts_commute(self, chance, pairs):
        """Assert that parts without a conflict may take effect in any order, or at once."""
        rows = [(k, v) for k in range(3) for v in range(3)]
        parts = [
            (entry.name, (row,) if entry.name == "cart" else row)
            for entry in self.entries
            for row in rows
        ]
        conflicts = self.conflicts(parts)
        assert conflicts == {(other, one) for one, other in conflicts}
        free = [pair for pair in combinations(parts, 2) if pair not in conflicts]
        for one, other in chance.sample(free, min(pairs, len(free))):
            past = [[part] for part in chance.sample(parts, chance.randrange(3))]
            at_once = self.after([*past, [one, other]])
            for order in ([[one], [other]], [[other], [one]]):
                assert self.after([*past, *order]) == at_once, (past, one, other)


@pytest.mark.parametrize("name", LOCKS)
def test_a_part_locks_what_its_rules_touch(name):
    rules, expected = LOCKS[name]
    locks = Bank(rules).locks
    wide = (text.partition(": ") for text in locks.wide_locks())
    found = [*locks.descriptions(), *(f"{what}: {why.split()[0]}" for what, _, why in wide)]
    assert "; ".join(found) == expected
    assert all("To lock less" in text for text in locks.wide_locks())


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", LOCKS)
def test_parts_without_a_conflict_commute(name):
    bank = Bank(["value <= [(0, 2), (1, 2), (2, 1)]", *LOCKS[name][0]])
    bank.check_unlocked_parts_commute(random.Random(name), 6)


def test_readers_of_a_row_wait_for_its_writer_but_not_for_each_other():
    bank = Bank([f"{DEBIT} & other(0, _)", "other(k, v) <+- b(_, k, v)"])
    parts = reader, other_reader, writer, far = [
        ("a", (1, 1)), ("a", (2, 1)), ("b", (0, 1)), ("b", (1, 1)),
    ]  # fmt: skip
    conflicts = bank.conflicts(parts)
    assert (reader, writer) in conflicts
    assert not {(reader, other_reader), (reader, far)} & conflicts


@cache
def planned():
    return coordinate(machines.cluster)


def judged(deployed, seed):
    """Return the judge's objections to a run in which many starts compete for few rows."""
    made, spec = planned(), TargetSpec("machines", coordinate=True)
    cluster = attach_original(
        machines.cluster, deployed, verdicts_of(made), spec, unwritten=made.plan.unwritten_lines
    )
    world = JudgedWorld(cluster, seed, FaultRates(), [])
    chance = random.Random(seed)
    for number in range(24):
        names = (f"{kind}{chance.randrange(4)}" for kind in "mpz")
        row = (f"r{number}", *names, 5)
        order = ("stop", [row[:-1]]) if number % 4 == 3 else ("start", [row])
        world.at(number // 6 * SECOND // 4, world.insert, f"front-{number % 2}", *order)
    world.run(2 * SECOND)
    world.judge_when_quiescent()
    assert world.was_compared or world.violations
    return world.violations


@pytest.mark.slow
def test_runs_are_serial_with_the_locks_and_not_if_each_part_locks_only_itself():
    made = planned()
    assert made.status == 0 and "with locks on rows" in render(made)
    check_steps(as_deployment(machines.cluster), made)
    assert not judged(made.deployed, 1)
    spoiled = made.deployed
    for role in ("budget", "site"):
        rules = role_of(spoiled, role).program.rules
        locks = [rule for rule in rules if rule.head == "commit.lock"]
        whole_part = {
            rule.name: [replace(rule, args=(*[rule.args[0]] * 3, rule.args[3]))] for rule in locks
        }
        spoiled = replace_rules(spoiled, role, whole_part)
    assert judged(spoiled, 1)


PAIRS = """  bank:
    value <= [(1, 5), (2, 5), (3, 5)]
    view(k, v) <= a(_, k, v) & value(k, n) & (n > 0) & notin(other(v, _))
    value(k, n - 1) <+- view(k, _) & value(k, n)
    other(v, k) <+ view(k, v); assume("decides", value)
    answer(x, 0, 0) <~ a(_, k, v) & tellers(x)
  teller:
    both = input(k=int, v=int, m=int, n=int)
    a(x, k, v) <~ both(k, v, _, _) & banks(x)
    a(x, m, n) <~ both(_, _, m, n) & banks(x)
    done(k, v) <= answer(_, k, v)
"""


@pytest.mark.slow
@pytest.mark.parametrize("is_shown_wide", [False, True])
def test_two_parts_at_one_node_take_turns_however_wide_their_locks_are(is_shown_wide):
    text = PAIRS if is_shown_wide else PAIRS.replace("(x, 0, 0)", "(x, 0, v)")
    made = coordinate(Case("", text, {}).cluster(), "2pc")
    assert ("a locks all of answer" in render(made)) == is_shown_wide
    assert ("one at a time at each node" in render(made)) == is_shown_wide
    world = World(simulated(made.deployed), 1)
    for row in ((1, 7, 2, 7), (1, 7, 1, 8), (1, 8, 2, 9)):
        world.insert("teller-0", "both", [row])
        world.run(world.now + SECOND)
    assert {*world.rows("bank-0", "other")} == {(7, 1), (8, 1)}


@pytest.mark.slow
def test_a_shared_key_is_refined_if_each_lock_has_more_columns():
    text = """  bank * 2:
    seat = table(k=Key(int), v=Key(int), n=int, durable=True)
    seat(k, v, 1) <+ a(_, k, v) & notin(seat(k, v, _))
    seat(k, v) <- b(_, k, v)
  teller:
    a(x, k, v) <~ put(k, v) & banks(x)
    b(x, k, v) <~ drop(k, v) & banks(x)
"""
    (commit,) = coordinate(Case("", text, {}).cluster(), "2pc").plan.insertions
    assert (commit.gate, commit.row_locks) == (("k",), ("a by (k, v)", "b by (k, v)"))
