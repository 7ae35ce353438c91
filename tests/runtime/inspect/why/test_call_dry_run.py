"""`why` of calls: it agrees with one machine, and speaks of a service in the user's own rules."""

import asyncio
import json
import random
import sys
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from bloomish import Any as AnyType
from bloomish import (
    Key,
    Service,
    _,
    count,
    each,
    invariant,
    ir,
    launch,
    notin,
    operation,
    query,
    scratch,
    table,
    variables,
)
from bloomish.cli.main import run
from bloomish.notation.elaborate import compiled
from bloomish.programs.services import bank, feed, scheduler, shop, tickets
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.call_dry_run import CallState, StateAfterCall
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import render_lines
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.question_parsing import answer_question, parse_question
from bloomish.runtime.inspect.why.row_patterns import FetchingSource, WorkBudget
from bloomish.runtime.simulation.services import reference_machine
from tests.services.random_services import service as random_service
from tests.services.test_columns import Cells

SHOP = shop.__file__
beds, n, room, user = variables("beds n room user")


# fmt: off
class Rooms(Service):
    """Has conflicts, and invariants behind a count and a negation."""

    rooms = table(room=Key(str), beds=int)
    guests = table(user=Key(str), room=str)
    used = scratch(room=str, beds=int)
    crowded = invariant(room=str)
    homeless = invariant(user=str)

    build = operation(room=str, beds=int)
    rebuild = operation(room=str, beds=int)
    close = operation(room=str)
    enter = operation(user=str, room=str)
    largest = query().returns(room=str, beds=int).first(1, by="-beds")

    used(room, count()) <= guests(_, room)
    crowded(room) <= used(room, n) & rooms(room, beds) & (n > beds)
    homeless(user) <= guests(user, room) & notin(rooms(room, _))
    rooms(room, n) <+ build(room, n)
    rooms(room, n) <+- rebuild(room, n)
    rooms(room, n) <- close(room) & rooms(room, n)
    guests(user, room) <+- enter(user, room)
    largest.answer(room, n) <= rooms(room, n)
# fmt: on


def value(type_: ir.Type, chance: random.Random) -> object:
    if isinstance(type_, ir.Lattice):
        return {chance.choice("ab"): chance.randint(0, 2)}
    assert isinstance(type_, ir.Plain)
    return chance.choice("abc") if type_.name == "str" else chance.randint(0, 3)


def state_of(
    rules: SourceRules, tables: reference_machine.MachineState, now: float = 0.0
) -> DerivableState:
    def select(name: str, where: Mapping[int, object], limit: int) -> list[Row]:
        rows = tables.tables[name].ordered()
        return [row for row in rows if all(row[at] == where[at] for at in where)][:limit]

    budget = WorkBudget()
    return DerivableState(rules, FetchingSource(select, tables.tables, budget), budget, now=now)


@pytest.mark.slow
@pytest.mark.parametrize(
    "service",
    [Rooms, shop.Shop, tickets.Tickets, bank.Bank, feed.Feed, scheduler.Scheduler]
    + [Cells]
    + [random_service(seed) for seed in (5, 32)],  # an answer fails; a blind drop conflicts
)
def test_calls_end_as_on_one_machine(service: Any) -> None:
    made, chance = compiled(service), random.Random(1)
    one, rules = (
        reference_machine.Machine(made.program, made.externals),
        SourceRules(made.program, made.externals),
    )
    tables, seen = one.first, Counter[str]()
    for number in range(200):
        name = chance.choice(list(one.operations))
        args = one.schemas[name].row([value(type_, chance) for type_ in one.schemas[name].types])
        outcome = one.run(
            tables, reference_machine.MachineCall(name, args, f"id {number}", number / 10)
        )
        call = CallState(state_of(rules, tables, number / 10), name, args, f"id {number}")
        seen[outcome.kind] += 1
        if outcome.kind == "ok":
            assert call.failure_reason is None
            assert not outcome.rows or set(call.answer_rows()) == set(outcome.rows)
            after = StateAfterCall(call)
            for held, rows in outcome.state.tables.items():
                assert set(after.rows(held, rules.wildcard_pattern(held))) == set(rows)
        else:
            reason = outcome.reason if outcome.kind == "refused" else "fails in"
            assert call.failure_reason is not None and reason in call.failure_reason.text
        assert len(render_lines([RowExplainer().explain_call(call)])) > 1
        tables = outcome.state
    assert seen["ok"] and seen["refused"] + seen["failed"]


# fmt: off
class Plans(Service):
    notes = table(room=Key(str), note=AnyType)
    wanted = scratch(room=Key(str), beds=int)
    plan = operation(room=str, sizes=list[int])
    note = operation(room=str, note=AnyType)

    wanted("hall", n) <= plan(_, beds) & each(n, beds)
    plan.refuse("taken") <= plan(room, _) & wanted(room, _)
    plan.refuse("late") <= plan("attic", _)
    notes(room, n) <+- note(room, n)
# fmt: on


@pytest.mark.parametrize("room", ["hall", "attic", "cellar"])
def test_a_key_conflict_in_its_scratch_fails_a_call(room) -> None:
    made = compiled(Plans)
    tables = reference_machine.Machine(made.program, made.externals).first
    call = CallState(
        state_of(SourceRules(made.program, made.externals), tables), "plan", (room, (1, 2))
    )
    told = render_lines([RowExplainer().explain_call(call)])
    assert 'wanted("hall", 1) and wanted("hall", 2) have the same key' in told[0].step.note
    assert 1 < len(told) < 10


def test_an_equal_value_of_another_type_is_a_change() -> None:
    made = compiled(Plans)
    rules = SourceRules(made.program, made.externals)
    tables = reference_machine.Machine(made.program, made.externals).state({"notes": [("a", 0)]})
    after = StateAfterCall(CallState(state_of(rules, tables), "note", ("a", 0.0)))
    assert repr([*after.rows("notes", rules.wildcard_pattern("notes"))]) == "[('a', 0.0)]"


def test_an_answer_that_first_cuts_off_says_so() -> None:
    made = compiled(Rooms)
    tables = reference_machine.Machine(made.program, made.externals).state(
        {"rooms": [("a", 1), ("b", 2)]}
    )
    state = state_of(SourceRules(made.program, made.externals), tables)
    found = answer_question(
        parse_question('largest.answer("a", _)', state.rules), [state], RowExplainer()
    )
    assert not found.holds and "not among the first 1" in found.steps[0].note


@pytest.mark.slow
def test_a_running_service_its_store_and_its_trace(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    # Beside another test's shop.py, this one would get another module name, and so version.
    monkeypatch.delitem(sys.modules, "shop", raising=False)
    cluster, trace = str(tmp_path / "cluster.toml"), str(tmp_path / "run.jsonl")

    def ask(*arguments: str, status: int = 0) -> str:
        assert run(arguments) == status
        printed = capsys.readouterr()
        assert "serving" not in printed.out
        return printed.err if status == 2 else printed.out

    def ask_the_node() -> None:
        node = ("--cluster", cluster, "--node", "shop-0")
        refused = ask("why", 'buy("bo", {"tea": 2})', *node)
        assert "now: refused: it would violate the invariant sold_out" in refused
        assert 'stock("tea", 1)  [stored; ' in refused and "n < 0, here -1 < 0" in refused
        assert "now: refused: empty" in ask("why-not", 'buy("bo", {})', *node)
        assert 'writes stock.add("tea", -1)' in ask("why", 'buy("bo", {"tea": 1})', *node)
        ask("exec", "INSERT INTO stock VALUES ('rum', 4)", "--yes", *node)
        missing = ask("why-not", 'history("Ada").answer(item="tea")', *node)
        assert 'orders(_, "tea", "Ada", _, _)  [FAILS' in missing and '"tea", "ada", 2' in missing
        data = json.loads(
            ask("why-not", 'in_stock("tea").answer(1)', *node, "--format", "json", status=1)
        )
        assert data["holds"] and data["steps"][1]["file"] == SHOP and data["steps"][1]["line"]
        assert "name the call" in ask("why", "in_stock.answer(1)", *node, status=2)
        assert "all of its arguments" in ask("why", "in_stock(_)", *node, status=2)

    async def serve() -> None:
        async with launch(SHOP, data=tmp_path, cluster_file=cluster, trace=trace) as running:
            async with running.connect("shop-0") as node:
                await node.ask("in_stock", "jam", latest=True)  # a late starter takes a snapshot
                await node.ask("restock", "tea", 3)
                await node.ask("buy", "ada", {"tea": 2})
                await node.ask("in_stock", "tea")
            await asyncio.to_thread(ask_the_node)

    asyncio.run(serve())
    stored = ask(
        "why", 'in_stock("tea")', "--store", str(tmp_path / "shop-0.sqlite"), "--program", SHOP
    )
    assert "in_stock.answer(n) <= in_stock(item)" in stored and 'stock("tea", 1)  [stored' in stored
    past = ask("why", 'stock("tea", 1)', "--trace", trace)
    assert 'buy("ada", {"tea": 2})  [called at shop-0, tick' in past
    assert 'restock("tea", 3)  [called at shop-0, tick' in past
    assert "[written by an operator" in ask("why", 'stock("rum", 4)', "--trace", trace)
    assert "[succeeds; shop-0" in ask("why", 'buy("ada", {"tea": 2})', "--trace", trace)
    assert '("milk", n, {"tea": 2})  [FAILS]' in ask(
        "why-not", 'orders(item="milk")', "--trace", trace
    )
    other = ask("why", 'stock("tea", 1)', "--trace", trace, "--program", shop.__name__)
    assert "[written by another version; " in other
