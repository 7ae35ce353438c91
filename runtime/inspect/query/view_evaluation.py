"""Computes views from the rows that a node or a store holds.

The filters of a selection are pushed down through the rules, so that few rows are read.  A computed
view is then complete only for the rows that pass the filters.
"""

import multiprocessing
import signal
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, cast

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.ir.errors import BloomishError
from bloomish.ir.python_references import Externals
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, conjuncts, group_by_columns, walk_expressions
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import MIB, Row, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.row_selection import AMONG, Comparison, Selection

MIRRORED = {"==": "==", "!=": "!=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
"""Each comparison with its sides exchanged."""
MOST_BYTES = 256 * MIB
"""The most bytes in a computed answer.  Each cell counts as 8 bytes plus the length of its text."""
FEW = 8
"""A collection that is needed with more than this many different filters is read whole."""


class ViewPlan:
    """The plan for answering the `wanted` selections: which rows to read, and what to compute.

    `is_held` says whether a collection is stored, so that it can be read.  `needed` has the
    selections to read.
    """

    def __init__(
        self, program: ir.Program, wanted: Sequence[Selection], is_held: Callable[[str], bool]
    ) -> None:
        self._program = program
        self._wanted = wanted
        self._values = Values(program.lattices)
        self._collections = {collection.name: collection for collection in program.collections}
        self._rules: dict[str, list[ir.Rule]] = {}
        self._seen: dict[str, list[set[Comparison]]] = defaultdict(list)
        work = [(selection.collection, set(selection.tests)) for selection in wanted]
        while work:
            name, tests = work.pop()
            seen = self._seen[name]
            if any(other <= tests for other in seen):
                continue
            tests = tests if len(seen) < FEW else set()
            seen[:] = [*(other for other in seen if not tests <= other), tests]
            if not is_held(name):
                for rule in self._view_rules(name):
                    work += self._pushed_down_reads(rule, tests)
        self.needed = [
            Selection(name, tuple(tests))
            for name, seen in self._seen.items()
            if is_held(name)
            for tests in seen
        ]

    def _view_rules(self, view: str) -> list[ir.Rule]:
        """Return the rules that derive rows of `view` in a tick without messages or inputs."""
        if view not in self._rules:
            rules = self._rules[view] = [
                rule
                for rule in self._program.rules
                if rule.head == view
                and rule.op != "<~"
                and not any(map(self._reads_event, rule.body))
            ]
            if self._collections[view].kind == "table" or any(rule.op != "<=" for rule in rules):
                raise BloomishError(
                    f"the store lacks the rows of {view}, because they are not durable",
                    fix="ask the running node",
                )
        return self._rules[view]

    def _reads_event(self, literal: ir.Literal) -> bool:
        return is_positive(literal) and self._collections[literal.collection].kind in SOURCES

    def _pushed_down_reads(
        self, rule: ir.Rule, tests: set[Comparison]
    ) -> Iterator[tuple[str, set[Comparison]]]:
        """Yield each collection that `rule` reads, with the filters that can be pushed down to it.

        The filters keep all rows that are needed to derive the head rows that pass `tests`.
        """
        columns = self._collections[rule.head].columns
        merges = any(isinstance(column.type, ir.Lattice) for column in columns)
        known = [*_constant_comparisons(rule.body)]
        for place, op, value in tests:
            if place in group_by_columns(rule.args) and (columns[place].key or not merges):
                known.append((rule.args[place], op, value))
        for atom in atoms_of(rule):
            given = [(arg, "==", arg.value) for arg in atom.args if isinstance(arg, ir.Const)]
            pairs = zip(atom.args, self._collections[atom.collection].columns, strict=True)
            found = {
                comparison_to_filter(place, column, op, value, self._values)
                for place, (arg, column) in enumerate(pairs)
                for compared, op, value in (*known, *given)
                if compared == arg and isinstance(arg, (ir.Var, ir.Const))
            }
            yield atom.collection, set(filter(None, found))
        for part in walk_expressions(rule):
            if isinstance(part, ir.Size) and isinstance(part.of, str):
                yield part.of, set()

    def compute_rows(
        self,
        rows: Sequence[Sequence[Row]],
        externals: Callable[[ir.Program], Externals],
        node: str,
        rosters: Mapping[str, Sequence[str]],
        seconds: float | None,
    ) -> list[list[Row]]:
        """Return the rows of the wanted selections.

        `rows` has the result of each `needed` selection.
        """
        tables: dict[str, list[Row]] = defaultdict(list)
        for selection, selected in zip(self.needed, rows, strict=True):
            tables[selection.collection] += selected
        collections = [
            ir.Collection(name, "table", collection.columns, durable=True)
            if name in tables
            else collection
            for name, collection in self._collections.items()
            if name in self._seen
        ]
        for collection in collections:
            if collection.kind == "roster" and collection.role not in rosters:
                raise BloomishError(
                    f"a store does not know the nodes of {collection.name}",
                    fix="add `--cluster FILE`",
                )
        rules = [rule for rules in self._rules.values() for rule in rules]
        called = {
            expr.function
            for rule in rules
            for expr in walk_expressions(rule)
            if isinstance(expr, ir.Call)
        }
        program = ir.Program(
            self._program.name,
            tuple(collections),
            tuple(rules),
            tuple(facts for facts in self._program.facts if facts.collection in self._rules),
            self._program.lattices,
            tuple(function for function in self._program.functions if function.name in called),
        )
        evaluator = make_evaluator(program, externals(program), node=node, rosters=rosters)
        evaluator.keep_to_itself()

        def compute() -> list[list[Row]] | BloomishError:
            evaluator.load(tables)
            try:
                evaluator.tick(time.time())
            except TickFailed as failure:
                return BloomishError(f"the query fails: {failure}")
            return [
                selection.apply(evaluator.contents(selection.collection))
                for selection in self._wanted
            ]

        found = compute() if seconds is None else _run_with_timeout(seconds, compute)
        if isinstance(found, BloomishError):
            raise found
        return found


def _run_with_timeout[Result](seconds: float, compute: Callable[[], Result]) -> Result:
    """Compute in a process of its own, because nothing can interrupt a tick of the engine."""

    def run_in_child() -> None:
        for number in (signal.SIGALRM, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        signal.setitimer(signal.ITIMER_REAL, min(seconds, 1e6))
        result = compute()
        signal.setitimer(signal.ITIMER_REAL, 0)
        sender.send(result)

    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    process = context.Process(target=run_in_child, daemon=True)
    with receiver:
        with sender:
            process.start()
        try:
            return cast(Result, receiver.recv())
        except EOFError:
            raise timeout_error(seconds) from None
        finally:
            process.kill()
            process.join()


def timeout_error(seconds: float) -> BloomishError:
    """Return the error for a query that was given up."""
    return BloomishError(
        f"the query is too big: it was not computed within {seconds:g} s",
        fix="look for a join without a shared column, or give `query` a longer `--timeout`",
    )


def too_big_error(limit: str) -> BloomishError:
    """Return the error for an answer above a limit."""
    return BloomishError(
        f"the query is too big: its answer has more than {limit}",
        fix="look for a join without a condition, or add a limit",
    )


def require_within_limit(rows: Iterable[Sequence[Any]]) -> list[Sequence[Any]]:
    """Return the rows of an answer.  Raise BloomishError as soon as they have too many bytes."""
    found = []
    size = 0
    for row in rows:
        found.append(row)
        size += _size_in_bytes(row)
        if size > MOST_BYTES:
            raise too_big_error(f"{MOST_BYTES // MIB} MiB")
    return found


def _size_in_bytes(cells: Iterable[Any]) -> int:
    size = 0
    for cell in cells:
        if isinstance(cell, (str, bytes)):
            size += len(cell)
        elif isinstance(cell, (tuple, list, frozenset, dict)):
            size += _size_in_bytes(cell.items() if isinstance(cell, dict) else cell)
        size += 8
    return size


def comparison_to_filter(
    place: int, column: ir.Column, op: str, value: object, values: Values
) -> Comparison | None:
    """Turn a rule's comparison into a filter on a column, or return None if that is unsafe.

    The filter passes every row for which the rule finds the comparison true.
    """
    if not isinstance(column.type, ir.Plain) or value is None:
        return None
    if op == AMONG and isinstance(value, frozenset):
        tests = [comparison_to_filter(place, column, "==", item, values) for item in value]
        items = frozenset(test.value for test in tests if test)
        return Comparison(place, op, items) if all(tests) and not has_any(column.type) else None
    if column.type.name == "Any" and (op != "==" or not isinstance(value, str)):
        return None  # 1 and 1.0 compare as equal, but are different values
    try:
        lifted = values.conform_value(value, column.type)
    except ValueTypeError:
        return None
    return Comparison(place, op, lifted) if lifted == value else None


def _constant_comparisons(body: Sequence[ir.Literal]) -> Iterator[tuple[ir.HeadArg, str, object]]:
    """Yield the comparisons of a body with constants."""
    for literal in body:
        if not isinstance(literal, ir.Condition):
            continue
        for test in conjuncts(literal.test):
            match test:
                case ir.Binary(op, ir.Var() as variable, ir.Const(value)) if op in MIRRORED:
                    yield variable, op, value
                case ir.Binary(op, ir.Const(value), ir.Var() as variable) if op in MIRRORED:
                    yield variable, MIRRORED[op], value
