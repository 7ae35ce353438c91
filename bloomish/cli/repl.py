"""`bloomish repl`: one node in this process, ticked by hand, for learning and debugging.

It can also attach to a running node: see `attached_repl.py`.

Users can also insert rows into tables and delete them. For this, the program gets two more inputs
for each table, `+table` and `-table`, and the rules `table <= +table` and `table <- -table`.
"""

import ast
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

import click

from bloomish import ir
from bloomish.cli.options import EVALUATOR, SEED
from bloomish.cli.row_source_options import ReadTarget, read_target_options
from bloomish.ir.errors import BloomishError, pluralize, with_article
from bloomish.ir.text import TextWriter, row_text, type_text
from bloomish.lattices.row_growth_detection import retracted_rows
from bloomish.lattices.values import Values
from bloomish.readers.text_decoding import input_lines
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, RowRefused, Tick, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles

HELP = """\
link("a", "b")        insert a row into an input, a channel, a periodic or a table at the next tick
-link("a", "b")       delete a row from a table at the end of the next tick
tick [N]              take one tick, or N ticks
run                   take ticks until another one would change nothing
waiting               show the rows that wait for the next tick
drop                  forget the rows that wait
NAME                  show the rows of a collection after the last tick
collections           list the collections
rules [NAME]          show all rules, or the rules that derive a collection
help                  show this list
quit                  leave; the end of the input does the same"""
MANY_TICKS = 1000
_WORDS = ("tick", "run", "waiting", "drop", "collections", "rules", "help", "quit")


class _ReplError(Exception):
    """A command that cannot be carried out; the text says why."""


@click.command()
@click.argument("target", metavar="[TARGET]", required=False)
@EVALUATOR
@SEED
@read_target_options
def repl(target: str | None, evaluator: str, seed: int, place: ReadTarget) -> int:
    """Run one node step by step, and look at its rows.

    \b
    Examples:
        bloomish repl programs/closure.py:Closure
        printf 'help\\nquit\\n' | bloomish repl programs/kvs.py:Server
        bloomish repl --cluster cluster.toml

    Type `help` for the list of commands. With `--cluster`, `--node` or `--store`, it attaches to a
    running node or to a stopped store. Then a line is a query or a call.

    Exit status: 1 if the commands come from a pipe and one of them is wrong, else 0.
    """
    if place.names_node_or_store:
        from bloomish.cli.attached_repl import open_attached_repl

        with open_attached_repl(replace(place, program=place.program or target)) as node:
            return _run_repl_loop(node.greeting, node.names, node.execute_line)
    if target is None:
        raise click.UsageError("Name a TARGET, or a running node with --cluster or --node.")
    loaded = load(target)
    if loaded.cluster is not None:
        choices = " or ".join(
            f"{target.partition(':')[0]}:{role.program.name}"
            for role in loaded.cluster.deployment.roles
        )
        raise BloomishError(
            f"{target} is a cluster, but the repl runs one node", fix=f"write {choices}"
        )
    declared = target_roles(loaded)
    (role,) = declared.roles
    session = ReplSession(
        role.program,
        make_evaluator(
            _with_inputs(role.program),
            role.externals,
            node=role.nodes[0],
            rosters=declared.rosters,
            seed=seed,
            which=evaluator,
        ),
        Values(role.program.lattices, role.externals.lattices),
    )
    greeting = f"{role.program.name} on the {session.evaluator.name}"
    return _run_repl_loop(greeting, session.collection_names, session.execute_line)


def _run_repl_loop(greeting: str, names: Sequence[str], do: Callable[[str], None]) -> int:
    """Carry out the lines of standard input, and return the exit status."""
    if sys.stdin.isatty():
        print(f"{greeting}; help lists the commands")
    mistakes = 0
    for line in map(str.strip, _input_lines(names)):
        if line in ("quit", "exit"):
            break
        try:
            if line and not line.startswith("#"):
                do(line)
        except (_ReplError, BloomishError) as mistake:
            mistakes += 1
            print(f"? {mistake}")
        sys.stdout.flush()
    return 1 if mistakes and not sys.stdin.isatty() else 0


def _input_lines(names: Sequence[str]) -> Iterable[str]:
    """Return the lines of standard input; a terminal gets line editing and completion."""
    return _readline_lines(names) if sys.stdin.isatty() else input_lines()


def _readline_lines(names: Sequence[str]) -> Iterator[str]:
    import readline

    words = [*names, *_WORDS]

    def complete(start: str, state: int) -> str | None:
        matches = [word for word in words if word.startswith(start)]
        return matches[state] if state < len(matches) else None

    readline.set_completer(complete)
    readline.set_completer_delims(" (,-")
    readline.parse_and_bind("tab: complete")
    while True:
        try:
            yield input("> ")
        except EOFError:
            print()
            return
        except KeyboardInterrupt:
            print()


def _with_inputs(program: ir.Program) -> ir.Program:
    """Add two inputs for each table: one inserts rows, and the other deletes rows."""
    collections = list(program.collections)
    rules = list(program.rules)
    for table in program.collections:
        if table.kind != "table":
            continue
        args = tuple(ir.Var(column.name) for column in table.columns)
        operators: tuple[tuple[str, ir.Operator], ...] = (("+", "<="), ("-", "<-"))
        for sign, op in operators:
            entry = f"{sign}{table.name}"
            columns = tuple(replace(column, key=False) for column in table.columns)
            collections.append(ir.Collection(entry, "input", columns, span=table.span))
            body = (ir.Atom(entry, args),)
            rules.append(ir.Rule(entry, table.name, args, op, body, "repl", table.span))
    return replace(program, collections=tuple(collections), rules=tuple(rules))


class ReplSession:
    """One node, and the commands that a user can type."""

    def __init__(self, program: ir.Program, evaluator: Evaluator, values: Values) -> None:
        self.evaluator = evaluator
        self._program = program
        self._values = values
        self._collections = {collection.name: collection for collection in program.collections}
        self._by_wire = {
            collection.wire: collection.name
            for collection in program.collections
            if collection.wire
        }
        self._commands: dict[str, Callable[[str], None]] = {
            "tick": self._run_ticks,
            "run": self._run_until_quiescent,
            "waiting": self._print_pending_rows,
            "drop": lambda rest: self.evaluator.set_arrivals([]),
            "collections": self._print_collections,
            "rules": self._print_rules,
            "help": lambda rest: print(HELP),
        }

    @property
    def collection_names(self) -> list[str]:
        """Names of the collections, for completion."""
        return list(self._collections)

    def execute_line(self, line: str) -> None:
        """Carry out one line."""
        word, _, rest = line.partition(" ")
        if line in self._collections:
            self._print_collection(line)
        elif word in self._commands:
            self._commands[word](rest.strip())
        elif "(" in line:
            self._insert_or_delete_row(line)
        else:
            raise _ReplError(f"neither a collection nor a command: {word} (`help` lists both)")

    # -- rows

    def _insert_or_delete_row(self, line: str) -> None:
        sign = line[0] if line[0] in "+-" else ""
        name, _, arguments = line.removeprefix(sign).partition("(")
        name = name.strip()
        collection = self._find_collection(name)
        if not arguments.endswith(")"):
            raise _ReplError(f"a row is written {name}(value, ...)")
        row = _parse_row_values(arguments[:-1])
        if sign == "-" and collection.kind != "table":
            raise _ReplError(f"rows are deleted from tables; {name} is a {collection.kind}")
        entry = name
        if collection.kind == "table":
            entry = f"{sign or '+'}{name}"
        elif collection.kind not in ("input", "channel", "periodic"):
            raise _ReplError(
                f"rows go into inputs, channels, periodics and tables; "
                f"{name} is {with_article(collection.kind)}"
            )
        try:
            self.evaluator.insert(entry, [row])
        except RowRefused as fault:
            raise _ReplError(str(fault).replace(entry, name)) from fault

    def _find_collection(self, name: str) -> ir.Collection:
        if name not in self._collections:
            raise _ReplError(f"no collection {name!r}; there are: {', '.join(self._collections)}")
        return self._collections[name]

    def _print_collection(self, name: str) -> None:
        rows = self.evaluator.contents(name)
        for row in rows:
            print(f"  {row_text(name, row)}")
        print(f"  {pluralize(len(rows), 'row')}")

    def _print_pending_rows(self, rest: str) -> None:
        for name, row in self.evaluator.arrivals():
            print(f"  {row_text(name.removeprefix('+'), row)}")

    # -- ticks

    def _run_ticks(self, rest: str) -> None:
        if rest and not (rest.isdecimal() and int(rest) > 0):
            raise _ReplError("write `tick`, or `tick 3` for three ticks")
        for _ in range(int(rest or 1)):
            self._one_tick()

    def _run_until_quiescent(self, rest: str) -> None:
        for _ in range(MANY_TICKS):
            tick = self._one_tick()
            if not tick.again and not self.evaluator.arrivals():
                return
        print(f"  stopped after {MANY_TICKS:,} ticks, but the next one would change more")

    def _one_tick(self) -> Tick:
        try:
            tick = self.evaluator.tick(time.time())
        except TickFailed as failure:
            raise _ReplError(
                f"the tick failed, and will fail again until you `drop` the rows that wait: "
                f"{failure}"
            ) from failure
        print(f"tick {tick.number}{', another would change more' if tick.again else ''}")
        for name in sorted({*tick.events, *tick.added}):
            for row in dict.fromkeys([*tick.events.get(name, ()), *tick.added.get(name, ())]):
                print(f"  {row_text(name, row)}")
        for name, removed in sorted(tick.removed.items()):
            added = tick.added.get(name, ())
            for row in retracted_rows(self._collections[name], self._values, removed, added):
                print(f"  no longer {row_text(name, row)}")
        for destination, wire, row in self.evaluator.sends():
            print(f"  to {destination}: {row_text(wire, row)}")
            if destination == self.evaluator.node and wire in self._by_wire:
                self.evaluator.insert(self._by_wire[wire], [row])
        return tick

    # -- looking around

    def _print_collections(self, rest: str) -> None:
        for collection in self._program.collections:
            columns = ", ".join(
                f"{column.name}: {'key ' if column.key else ''}{type_text(column.type)}"
                for column in collection.columns
            )
            rows = len(self.evaluator.contents(collection.name))
            print(f"  {collection.kind:10} {collection.name}({columns})  {pluralize(rows, 'row')}")

    def _print_rules(self, name: str) -> None:
        if name:
            self._find_collection(name)
        for rule in self._program.rules:
            if not name or rule.head == name:
                print(f"  {TextWriter().rule(rule)}")


def _parse_row_values(text: str) -> Row:
    """Parse the values of a row, written as in Python."""
    try:
        values: Any = ast.literal_eval(f"({text},)") if text.strip() else ()
    except (ValueError, SyntaxError) as fault:
        raise _ReplError(f"write values as in Python; {text} is not Python: {fault}") from fault
    return tuple(values)
