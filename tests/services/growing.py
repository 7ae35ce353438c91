"""Tests the promise on cost: work follows the result, or else `check` has a note on the rule.

python -m tests.services.growing 0 500              rules from `composed_rules.py`
python -m tests.services.growing 0 500 results      the same rules, without each optimisation
python -m tests.services.growing 0 500 services     whole services from `composed_services.py`

The *cost* of a change or a call is the number of rows that the engine visits for each row of its
result.  It *grows* if it rises by half with tables of four times the size.  A change is repeated,
and its cheapest repetition counts, because the engine builds indexes and totals only once they pay.
"""

import random
import sys
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import cache, partial
from itertools import pairwise
from unittest.mock import patch

from bloomish import ir
from bloomish.analysis.services.compiler import (
    index_selection,
    magic_sets,
    pagination,
    query_rewriting,
    sort_keys,
    union_of_lookups,
    view_materialization,
)
from bloomish.ir.limits import tick_limit
from bloomish.ir.service_structure import Written
from bloomish.ir.walk import variables_of
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.plan import (
    join_order,
    join_planning,
    plan_types,
    planner,
    rule_plan_cache,
    rule_planning,
)
from tests.services.composed_rules import FIRST, TABLES, Case
from tests.services.composed_services import generated
from tests.services.lockstep import some_call
from tests.services.random_services import machine_of
from tests.services.visits import Visits, notes_of

SIZES = (16, 64, 256)
"""Growth is sought between the first two.  The third confirms it, before it fails the test."""
FEW = 2
"""Replaces the engine's threshold for its shortcuts, so that small tables are enough."""
REPETITIONS, PATIENT = 3, 40
MOST_VISITS = 3000
"""Data is left out if a rule visits more rows with the smallest tables, as in a cross product."""
FAR = 10_000


def grows(small, large):
    """Return whether the cost has grown.  Each argument is a pair of visits and result rows."""
    (few, few_rows), (many, many_rows) = small, large
    return many > 1.5 * few + 12 and many / (1 + many_rows) > 1.5 * few / (1 + few_rows) + 4


# -- rules over ints, in each order of their literals

DISTINCT = (lambda n: n, lambda n: n, lambda n: FAR + n, lambda n: -1 - n)
"""Ways to fill a column with different values: near those of other columns, or far from them."""
SHARED = (
    lambda n: 0,
    lambda n: 0,
    lambda n: 1,
    lambda n: n % 3,
    lambda n: n // 2,
    lambda n: n % 2 * n,
)
"""Ways to fill a column with groups: a single one, large ones, small ones, or one popular value."""


def some_tables(chance):
    """Return a function that makes the rows of all tables for a size."""
    columns = {}
    for name, declared in TABLES.items():
        unique = 0 if declared[0] == "k" else chance.randrange(len(declared))
        ways = (DISTINCT if n == unique else DISTINCT + SHARED * 2 for n in range(len(declared)))
        columns[name] = [*map(chance.choice, ways)]
    return lambda size: {
        name: [tuple(way(n) for way in ways) for n in range(size)] for name, ways in columns.items()
    }


class Trial:
    """Measures the rules of a case.  A *part* is the rule in one order, or the rules of "h"."""

    def __init__(self, case):
        self.case, self.cls = case, case.cls()
        self.visits = Visits(self.cls)
        self._parts = {name: self._part(rule) for name, rule in self.visits.rules.items()}

    def _part(self, rule):
        if self.case.kind == "invariant" and rule.head.startswith("serving."):
            # A write checks all orders, and the work on `h` belongs to them.
            return self.case.names[0] if rule.span.line else ""
        if not rule.head.startswith("serving."):
            return self.case.owner(rule.span.line) if rule.span.line else ""
        if rule.head.endswith(".call"):  # it reads the calls of all orders
            return ""
        paths = {name: self.visits.path(name) for name in self.case.names}
        return next((name for name, path in paths.items() if rule.head.startswith(path)), "")

    def noted(self):
        """Return the parts that `check` has a note on."""
        found = set()
        for note in notes_of(self.cls):
            owner = self.case.owner(note.span.line)
            found |= {owner, *note.operations}
            if owner == "h" and self.case.kind == "event" and self.case.has_event_helper:
                found |= {*self.case.names}
            if self.case.kind == "invariant":
                found |= {*self.case.names}
        return found & {"h", *self.case.names}

    def change(self, verb, table, row):
        name = f"{verb}_{table}"
        return self.visits.inputs([(name, row)]) if self.case.is_service else {name: [row]}

    def call(self, args):
        if not self.case.is_service:
            return {"ask": [args]}
        return self.visits.inputs([(name, args) for name in self.case.names], writes=False)

    def result(self, name):
        """Return the collection with the result of one order."""
        if self.case.kind == "operation":
            return f"{self.visits.path(name)}of_{name}.put"
        return f"{self.visits.path(name)}answer" if self.case.is_service else name

    def violations(self):
        """Return the collections with the new rows of the invariants, for all writes."""
        return sorted(name for name in self.visits.names if name.endswith(".violation"))

    def probes(self, rows):
        """Yield lists of changes or calls.  Each list leaves the tables as they were."""
        for table, stored in rows.items():
            if f" {table}(" in str(self.case).replace("notin(", " "):
                fresh = [(-FAR, *stored[0][1:]), (3 * FAR, *stored[1][1:]), (stored[1][0], -FAR)]
                for row in fresh[: 3 if table == "b" else 2]:
                    yield [self.change(verb, table, row) for verb in ("put", "drop")]
                for row in stored[:2]:
                    yield [self.change(verb, table, row) for verb in ("drop", "put")]
                    for place in range(1, len(row)) if table != "b" else ():
                        other = (*row[:place], row[place] + 1, *row[place + 1 :])
                        yield [self.change("swap", table, one) for one in (other, row)]
        calls = ((0, 0), (0, 1), (1, 0), (-FAR, 3 * FAR), (0, 3 * FAR), (3 * FAR, 0), (0, -FAR))
        yield from ([self.call(args)] for args in calls * self.case.has_calls)

    def work(self, node, probe, repetitions):
        """Return for each step of a probe the fewest visits of each part."""
        least = [None] * len(probe)
        for _ in range(repetitions):
            for place, inputs in enumerate(probe):
                now = Counter()
                for rule, rows in node.run(inputs).items():
                    now[self._parts.get(rule.partition(", ")[0], "")] += rows
                if self.case.has_event_helper and not self.case.is_service:
                    now = Counter({name: now[name] + now["h"] for name in self.case.names})
                least[place] = now if least[place] is None else least[place] & now
        return least

    def rows(self, node, probe, of_helper):
        """Return for each step of a probe how many rows its result has.

        For a rule that ranks all rows, a row that only gets another rank does not count.
        """
        case = self.case
        main = self.violations() if case.kind == "invariant" else [self.result(case.names[0])]
        widths = dict.fromkeys(main, -1 if case.kind == "view" and case.rule.ranks else None)
        if len(probe) > 1 and not case.has_event_helper:
            ranks_all = of_helper and case.helpers[0].ranks and not case.reads_first_ranks
            widths["h"] = 1 if ranks_all else None
        widths |= dict.fromkeys(("part0", "part1") * (len(probe) > 1))
        found = []
        for inputs in probe:
            node.run(inputs, watched := widths.keys() & self.visits.names)
            rows = sum(node.changed(name, widths[name]) for name in watched)
            found.append(min(rows, FIRST) if case.by and len(probe) == 1 else rows)
        return found

    def growing(self, make, sizes, parts, repetitions):
        """Return the `parts` whose cost grows in some tables, each with a probe that shows it."""
        found, nodes = {}, [self.visits.start(make(sizes[0]))]
        probes = [*self.probes(make(sizes[0]))]
        small = [self.work(nodes[0], probe, repetitions) for probe in probes]
        most = max(rows for one in (nodes[0].first, *sum(small, [])) for rows in (0, *one.values()))
        if sizes[0] == SIZES[0] and most > MOST_VISITS:
            raise OverflowError
        nodes.append(self.visits.start(make(sizes[1])))
        for probe, few in zip(probes, small, strict=True):
            many = self.work(nodes[1], probe, repetitions)
            rows = cache(
                lambda of_helper, p=probe: [self.rows(node, p, of_helper) for node in nodes]
            )
            for step, part in ((n, one) for n in range(len(probe)) for one in parts - found.keys()):
                if grows((few[step][part], 0), (many[step][part], 0)):
                    sides = zip((few, many), rows(part == "h"), strict=True)
                    pair = [(work[step][part], result[step]) for work, result in sides]
                    if grows(*pair):
                        found[part] = f"{next(iter(probe[step].items()))} costs {pair}"
        return found


def unnoted(seed, counts, shapes=12):
    """Yield what grows in the rules of a seed without a note."""
    case, chance = Case(seed), random.Random(seed)
    with patch.object(plan_types, "FEW", FEW), tick_limit(100_000 * len(case.names)):
        trial = Trial(case)
        noted, grown = trial.noted(), set()
        parts = {*case.names, *"h" * (bool(case.helpers) and not case.has_event_helper)}
        for make in (some_tables(chance) for _ in range(shapes) if parts - grown):
            try:
                found = trial.growing(make, SIZES[:2], parts - grown, REPETITIONS)
                grown |= found.keys() & noted
                suspects = found.keys() - noted
                found = trial.growing(make, SIZES[1:], suspects, PATIENT) if suspects else {}
            except OverflowError, TickFailed:
                counts["tables left out"] += 1
                continue
            counts["tables"] += 1
            for part in sorted(found)[:1]:
                literals = case.orders[case.names.index(part)] if part != "h" else part
                yield f"{case}\n  {literals}: {found[part]} in {make(4)}"
                return
    counts.update({"rules": 1, "orders": len(case.names), case.kind: 1})
    counts["rules that grow" if grown else "flat, with a note" if noted else "flat"] += 1
    if noted and not grown and "-v" in sys.argv:
        print(seed, case, *{one.text.partition(" ")[2] for one in notes_of(trial.cls)}, sep="\n  ")


# -- equal results


def _none(*_, **__):
    return None


def _no(*_):
    return False


SWITCHES = {
    "forks": [(join_planning, "BRANCHES", ())],
    "kept state": [(plan_types, "FEW", 2**60)],
    "narrowed invariants": [(magic_sets, "pushdown_conditions", lambda *_: [])],
    "totals": [(planner, "totals_rules", _none)],
    "lookups by equations": [
        (join_planning, "equated_expression", _none),
        (join_order, "equated_expression", _none),
    ],
    "offsets": [
        (join_planning, "solve_for_variable", _none),
        (join_order, "solve_for_variable", _none),
    ],
    "ranges": [
        (join_planning, "candidate_ranges", lambda *_: []),
        (join_order, "candidate_ranges", lambda *_: []),
    ],
    "witnesses": [(join_planning, "witness_tests", lambda *_: [])],
    "twins": [(rule_planning, "twin_plan", _none)],
    "split recursions": [(planner, "split_chain", lambda rule, *_: [rule])],
    "first ranks": [(planner, "top_k_limits", lambda *_: {})],
    "changed matches": [
        (magic_sets.BodyRewriter, "_aggregate_matches_atom", _none),
        (magic_sets, "_is_existence_test", _no),
    ],
    "ranked totals": [(view_materialization.ViewProperties, "can_be_ranked", _no)],
    "inlined scratches": [(magic_sets, "inline_view", _none)],
    "unwrapped scratches": [
        (pagination, "inline_into_aggregate", lambda _service, _views, rule, *_: rule)
    ],
    "rewritten queries": [
        (union_of_lookups.Lookups, "_parts", lambda *_, **__: []),
        (query_rewriting, "_with_semijoin", lambda *given: given[-1]),
    ],
    "keys of views": [
        (magic_sets, "key_bodies", lambda *_: []),
        (pagination, "without_computed_views", _none),
    ],
    "sort keys": [(sort_keys, "_indexed_by_expression", _none)],
    "inlined pages": [
        (sort_keys, "_without_own_scratch", _none),
        (sort_keys, "inline_view", _none),
        (sort_keys, "inline_computing_view", _none),
    ],
    "ordered indexes": [
        (index_selection, "_with_ordered_scan", _none),
        (pagination, "multi_column_top_k_rules", lambda *_: []),
    ],
}
"""For each optimisation: the attributes of modules that switch it off."""
OF_THE_COMPILER = (
    "narrowed invariants",
    "ranked totals",
    "changed matches",
    "inlined scratches",
    "unwrapped scratches",
    "rewritten queries",
    "keys of views",
    "sort keys",
    "inlined pages",
    "ordered indexes",
)
ALWAYS = [name for name, switches in SWITCHES.items() if not callable(switches[0][2])]
"""Those of which only the rows visited can tell whether they were used."""


@contextmanager
def switched_off(name):
    """Take each shortcut as early as possible, except for the one with this name."""
    known = rule_plan_cache.known_plans
    own_plans = (rule_plan_cache, "known_plans", lambda key: known((name, key)))
    changes = (own_plans, (plan_types, "FEW", 0), *SWITCHES.get(name, ()))
    with ExitStack() as stack:
        for module, attribute, value in changes:
            stack.enter_context(patch.object(module, attribute, value))
        yield


@contextmanager
def watching(used):
    """Add the name of each optimisation to the set `used`, once it changes a plan."""

    def watched(name, function, off):
        def run(*args, **options):
            found = function(*args, **options)
            used.update([name] * (found != off(*args, **options)))
            return found

        return run

    with ExitStack() as stack:
        stack.enter_context(patch.object(rule_plan_cache, "known_plans", lambda key: []))
        for name, switches in SWITCHES.items():
            for module, attribute, off in (one for one in switches if callable(one[2])):
                function = watched(name, getattr(module, attribute), off)
                stack.enter_context(patch.object(module, attribute, function))
        yield


def history(trial, seed, which):
    """Return the results of each order during some changes and calls, and the rows visited."""
    chance, case = random.Random(seed), trial.case
    rows = {}
    for name, columns in TABLES.items():
        drawn = ((n, *(chance.randrange(4) for _ in columns[1:])) for n in range(8))
        rows[name] = sorted({(row[0] % 3, row[1]) if name == "b" else row for row in drawn})
    node, results = trial.visits.start(rows, which), []
    watched = trial.violations() if case.kind == "invariant" else [*map(trial.result, case.names)]
    if case.by:  # a rule may find more rows than `first` returns
        watched = [f"{trial.visits.path(name)}ranks" for name in case.names]
    for _ in range(10):
        table = chance.choice([*TABLES])
        row = chance.choice(
            [*rows[table], (max(rows[table])[0] + 1, *chance.choice(rows[table])[1:])]
        )
        is_new = row not in rows[table] or len(rows[table]) == 1
        rows[table] = sorted({*rows[table], row} if is_new else {*rows[table]} - {row})
        node.run(trial.change("put" if is_new else "drop", table, row), watched)
        if case.kind == "invariant":
            found = [row for rows in node.seen[1].values() for row in rows]
            results += (repr([row[2] for row in found if row[1] == name]) for name in case.names)
            continue
        if case.has_calls:
            node.run(trial.call((chance.randrange(4), chance.randrange(4))), watched)
        for found in node.seen[2 if case.kind == "view" else 1].values():
            shown = (row[case.is_service :] for row in found)
            results.append(repr([row for row in shown if not case.by or row[0] < FIRST]))
    return results, node.visited


def differing(seed, counts):
    """Yield each order of literals, and each optimisation, that changes a result of a seed."""
    case, used = Case(seed, most_orders=3), {*ALWAYS}
    with switched_off(""), watching(used):
        trial = Trial(case)
        wanted, _ = history(trial, seed, "reference")
        found, work = history(trial, seed, "engine")
    chooses = "choose" in case.rule.head[-1] and not case.is_service  # each rule has its own choice
    by_order = {tuple(found[n :: len(case.names)]) for n in range(len(case.names))}
    yield from [f"{case}: the engine differs from the reference"] * (found != wanted)
    yield from [f"{case}: the orders differ"] * (len(by_order) > 1 and not chooses)
    counts["with rows"] += any(one != "[]" for one in wanted)
    for name in sorted(used):
        with switched_off(name):
            trial.visits.plan_anew()
            compiles = name in OF_THE_COMPILER
            found, other_work = history(Trial(case) if compiles else trial, seed, "engine")
        counts[name] += other_work != work or name not in ALWAYS
        yield from [f"{case}: the results differ without {name}"] * (found != wanted)


# -- whole services, with all types

FOREIGN = {
    **dict.fromkeys(("int", "Any", "Optional"), int),
    "str": lambda n: f"{'!' if n < 0 else '~'}{abs(n)}",
    "float": float,
    "Decimal": Decimal,
    "date": lambda n: date(2030, 1, 1) + timedelta(n),
    "datetime": lambda n: datetime(2030, 1, 1, tzinfo=UTC) + timedelta(n),
    "timedelta": timedelta,
}
"""Makes a value of a type from a number."""


def padding(columns, kept, like, side, count):
    """Return rows that have the `kept` columns of a row, and foreign values in all others.

    Those values are far below all others, or far above them.  Few rows share a float or a time.
    """
    makers = [
        None if getattr(one.type, "choices", ()) else FOREIGN.get(getattr(one.type, "name", ""))
        for one in columns
    ]
    stamps = (ir.Plain("float"), ir.Plain("datetime"))
    is_kept = [
        n in kept and columns[n].type not in stamps or not makers[n] for n in range(len(like))
    ]
    return [
        tuple(like[at] if is_kept[at] else make(side * n) for at, make in enumerate(makers))
        for n in range(1000, 1000 + count)
    ]


def cost_of_call(visits, service, rows, call):
    """Return how many rows a call and its writes visit, and how many rows they derive."""
    path, first = visits.path(call.operation), service.operations[call.operation].first
    ends = (f"{path}answer", f"{path}violation", *(f"{path}{one}." for one in service.tables))
    watched = [one for one in visits.names if one.startswith(ends) or one in service.views]
    node, inputs = visits.start(rows), partial(visits.inputs, [(call.operation, call.args)])
    for _ in range(REPETITIONS):
        node.run(inputs(writes=False, time=call.time))
    work = node.run(inputs(time=call.time), watched)
    results = {name: node.changed(name) for name in watched}
    if first:
        results[f"{path}answer"] = min(first, results[f"{path}answer"])
    # The first write to a kept scratch may build state, and a write cannot be repeated.
    of_call = sum(rows for rule, rows in work.items() if rule.startswith(path))
    return of_call, sum(results.values())


def never_large(service):
    """Yield the tables that a call empties, and those with a column that gets only constants."""
    for table in service.tables:
        rules = [rule for rule in service.program.rules if rule.head == table]
        drops = (rule.body for rule in rules if rule.op == "<-" and len(rule.body) == 2)
        columns = zip(*(rule.args for rule in rules if rule.op != "<-"), strict=True)
        if any(not variables_of(one) & variables_of(other) for one, other in drops) or any(
            all(isinstance(value, ir.Const) for value in column) for column in columns
        ):
            yield table


def unnoted_calls(seed, counts):
    """Yield what grows in the service of a seed without a note."""
    text, cls = generated(seed)
    service, machine, chance = Written(cls.ir), machine_of(cls), random.Random(seed)
    noted = {name for note in notes_of(cls) for name in note.operations}
    first = {name: table.ordered() for name, table in machine.first.tables.items()}

    small = {*never_large(service)}

    def padded(likes, kept, side, count):
        rows = dict(first)
        for table, like in (pair for pair in likes.items() if pair[0] not in small):
            added = padding(service.collections[table].columns, kept, like, side, count)
            size = service.key_size(table)
            rows[table] = [*{row[:size]: row for row in (*added, *rows[table])}.values()]
        return rows

    with patch.object(plan_types, "FEW", FEW), tick_limit(100_000):
        visits = Visits(cls)
        for name in service.operations:
            grown = []
            for kept, side in (
                (kept, side) for kept in ((), (0,), (1,), (0, 1)) for side in (-1, 1)
            ):
                call = some_call(machine, name, chance)
                likes = {table: chance.choice(rows) for table, rows in first.items() if rows}
                tables = (padded(likes, kept, side, size) for size in SIZES)
                costs = (cost_of_call(visits, service, rows, call) for rows in tables)
                with suppress(TickFailed):
                    if all(grows(*pair) for pair in pairwise(costs)):
                        grown.append(f"{call} grows in {padded(likes, kept, side, 2)}\n{text}")
                        break
            counts[
                "calls that grow" if grown else "flat, with a note" if name in noted else "flat"
            ] += 1
            yield from grown * (name not in noted)


def main(first, end, kind="rules"):
    counts, failures = Counter(), 0
    test = {"rules": partial(unnoted, shapes=24), "results": differing, "services": unnoted_calls}
    for seed in range(int(first), int(end)):
        for what in test[kind](seed, counts):
            print(f"seed {seed}: {what}", flush=True)
            failures += 1
    print(f"{failures} failures; {dict(counts)}")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:4]))
