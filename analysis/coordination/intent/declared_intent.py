"""What the author has said about copies, transactions and channels.

The rules do not say whether "store it, and send it to a peer" makes a replica or a spare copy.  So
the author answers such questions with one line each: see `ir.Intent`.
"""

from collections.abc import Iterable

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.errors import ProgramError


class DeclaredIntent:
    """The lines of the author, with the names that collections have in the analyser's graph.

    Raise ProgramError if two lines contradict each other.
    """

    def __init__(self, system: AnalysisGraph) -> None:
        self.tables: dict[str, ir.Intent] = {}
        self.together: list[frozenset[str]] = []
        self.apart: list[frozenset[str]] = []
        self.per: dict[str, tuple[str, ...]] = {}
        """For some channels: the columns of which each value has a transaction of its own."""
        self.deciding: set[tuple[str, str]] = set()
        """Each collection whose change decides a vote, after the role that votes."""
        self.optional: set[tuple[str, str]] = set()
        """Likewise for those that a part need not change."""
        self.lossy_channels = system.lossy_channels
        self.idempotent_channels: set[str] = set()
        self.bounded_channels: set[str] = set()
        self.forgetful: set[str] = set()
        """The tables and the channels that a `forgets` line names."""
        self._unordered: list[set[str]] = []
        ends: dict[str, str] = {}
        for name, role in system.roles.items():
            declared = {collection.name for collection in role.program.collections}
            for line in role.program.intents:
                ids = [
                    system.collection_id(name, collection_name)
                    for collection_name in line.collections
                    if collection_name in declared
                ]
                if line.kind in ("copies", "varies"):
                    self._add_tables(ids, line)
                elif line.kind in ("together", "apart"):
                    self._add_messages(frozenset(ids), line)
                elif line.kind in ("decides", "optional"):
                    effects = self.deciding if line.kind == "decides" else self.optional
                    effects.update((name, id) for id in ids)
                    for _, id in sorted(self.deciding & self.optional):
                        text = f'{id} is stated to be both "decides" and "optional"'
                        raise _contradiction_error(line, text)
                elif line.kind == "idempotent":
                    self.idempotent_channels.update(ids)
                elif line.kind == "bounded":
                    self.bounded_channels.update(ids)
                elif line.kind == "forgets":
                    self.forgetful.update(ids)
                elif line.kind == "unordered":
                    self._unordered.append({*ids})
                elif line.kind in ("finite", "endless"):
                    for id in ids:
                        if ends.setdefault(id, line.kind) != line.kind:
                            text = f'{id} is stated to be both "finite" and "endless"'
                            raise _contradiction_error(line, text)

    def is_unordered(self, channels: Iterable[str]) -> bool:
        """Return whether one line lets the rows of all these channels come in any order."""
        return any(line.issuperset(channels) for line in self._unordered)

    def declared_kind(self, table: str) -> str:
        """Return "copies" or "varies", or "" if the author has not said which a table is."""
        return self.tables[table].kind if table in self.tables else ""

    def _add_tables(self, tables: list[str], line: ir.Intent) -> None:
        for table in tables:
            if self.tables.setdefault(table, line).kind != line.kind:
                raise _contradiction_error(
                    line, f'{table} is stated to be both "copies" and "varies"'
                )

    def _add_messages(self, channels: frozenset[str], line: ir.Intent) -> None:
        (self.together if line.kind == "together" else self.apart).append(channels)
        for channel in sorted(channels):
            if line.per is not None and self.per.setdefault(channel, line.per) != line.per:
                raise _contradiction_error(line, f"two lines give {channel} a different `per`")
        for apart in self.apart:
            if any(apart <= together for together in self.together):
                names = ", ".join(sorted(apart))
                raise _contradiction_error(
                    line, f'{names}: stated to be both "together" and "apart"'
                )


def _contradiction_error(line: ir.Intent, text: str) -> ProgramError:
    return ProgramError(line.span, text, "remove one of the two lines", code="PRO05")


def assume_line_text(kind: str, names: list[str]) -> str:
    """Return a line as the author would write it."""
    return f'assume("{kind}", {", ".join(names)})'


def source_name_of(program: ir.Program, collection: ir.Collection) -> str:
    """Return how the class of a program names a collection: `owners`, or `Wire.debit`."""
    classes = [class_ for class_ in program.classes if class_.span.file == collection.span.file]
    above = [class_ for class_ in classes if 0 < class_.span.line <= collection.span.line]
    owner = max(reversed(above), key=lambda class_: class_.span.line, default=None)
    if owner is None or owner == program.classes[-1] or "." in collection.name:
        return collection.name
    return f"{owner.source.rpartition(':')[2].rpartition('.')[2]}.{collection.name}"


def source_names(system: AnalysisGraph, role: str, ids: Iterable[str]) -> list[str]:
    """Return how the class of a role names some collections."""
    program = system.program(role)
    declared = {system.collection_id(role, one.name): one for one in program.collections}
    return [source_name_of(program, declared[id]) for id in ids]
