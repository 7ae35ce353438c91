"""The commands of `bloomish repl` at a running node or a stopped store: queries and calls."""

import ast
import asyncio
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager

from bloomish.cli.call import call_and_print, match_arguments
from bloomish.cli.printing import print_warning
from bloomish.cli.query import list_collections
from bloomish.cli.result_formatting import ChangePrinter, print_answer
from bloomish.cli.row_source_options import ReadTarget
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import rule_text
from bloomish.lattices.values import Values
from bloomish.runtime.input.cell_parsing import json_to_typed_value
from bloomish.runtime.inspect.query.prepared_query import PreparedQuery
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.inspect.query.rule_parser import evaluate_constant

HELP = """\
NAME                  show the first rows of a collection
link(x, y) & (x < y)  show the answers of a rule body
SELECT ...            show the answer of a query in SQL
follow QUERY          show each row that comes or goes, until Ctrl-C
buy("ann", 2)         call an operation or a query of a service, or insert a row into an input
limit N               show up to N rows of each answer
collections           list the collections
rules [NAME]          show all rules, or the rules that derive a collection
help                  show this list
quit                  leave; the end of the input does the same"""
LIMIT = 100


@contextmanager
def open_attached_repl(place: ReadTarget) -> Iterator[AttachedRepl]:
    """Open a node or a store.  The event loop runs only while a command does."""
    with asyncio.Runner() as runner:
        stack = AsyncExitStack()
        try:
            yield AttachedRepl(runner.run(stack.enter_async_context(place.open())), runner)
        finally:
            runner.run(stack.aclose())


class AttachedRepl:
    """A node or a store, and the commands that a user can type."""

    def __init__(self, source: RowSource, runner: asyncio.Runner) -> None:
        self._source = source
        self._runner = runner
        self._limit = LIMIT
        self.greeting = f"{source.program.name} at {source.node}"
        self.names = [name for name in source.collections if "." not in name]

    def execute_line(self, line: str) -> None:
        """Carry out one line, or raise BloomishError."""
        try:
            self._runner.run(self._execute_command(line))
        except KeyboardInterrupt:
            print()

    async def _execute_command(self, line: str) -> None:
        source = self._source
        word, _, rest = line.partition(" ")
        match "" if word in source.collections else word:
            case "help":
                print(HELP)
            case "collections":
                print_answer(list_collections(source), "text")
            case "rules":
                heads = (
                    [source.find_collection(rest.strip())] if rest else source.collections.values()
                )
                names = {collection.name for collection in heads}
                for rule in source.program.rules:
                    if rule.head in names:
                        print(f"  {rule_text(rule)}")
            case "limit":
                if not rest.strip().isdecimal():
                    raise BloomishError("write `limit 1000` for up to a thousand rows")
                self._limit = int(rest)
            case "follow":
                changes = ChangePrinter("text")
                async for lost, gained in PreparedQuery(
                    source, rest, warn=print_warning
                ).follow_changes():
                    changes.print_change(lost, gained)
            case "tick" | "run" | "waiting" | "drop" if not rest or rest.isdecimal():
                raise BloomishError(f"`{word}` is for a node of your own: `bloomish repl TARGET`")
            case _ if (call := self._as_call(line)) is not None:
                await self._call_input(call)
            case _:
                question = PreparedQuery(source, line, limit=self._limit, warn=print_warning)
                print_answer(await question.current_rows(), "text")

    def _as_call(self, line: str) -> ast.Call | None:
        """Return the line as a parsed call if it calls an input; otherwise None."""
        try:
            call = ast.parse(line, mode="eval").body
        except SyntaxError, ValueError, RecursionError, MemoryError:
            return None
        if not isinstance(call, ast.Call):
            return None
        named = self._source.collections.get(ast.unparse(call.func))
        return call if named is not None and named.kind == "input" else None

    async def _call_input(self, call: ast.Call) -> None:
        node = self._source.remote
        name = ast.unparse(call.func)
        if node is None:
            raise BloomishError("a stopped store takes no calls", fix="start the node")
        named = [(keyword.arg or "**", keyword.value) for keyword in call.keywords]
        values = {}
        for column, given in match_arguments(node, name, call.args, named):
            try:
                value = None if given is None else evaluate_constant(given, self._source.program)
                values[column.name] = Values().conform_value(
                    json_to_typed_value(value, column.type), column.type
                )
            except (ValueError, TypeError) as fault:
                raise BloomishError(f"{name}: the argument `{column.name}`: {fault}") from None
        await call_and_print(node, name, values)
