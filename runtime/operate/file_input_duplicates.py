"""Refuses a file with two equal rows whose values a rule adds up.

A collection is a set, so the sum would lack one of them.  A key on the way to the sum says what
identifies a row.  Equal rows are then meant as one.

Standard input cannot be read in advance, so its equal rows fail the run when they come.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from hashlib import blake2b

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.errors import BloomishError, location_text
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.text import row_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.operate.file_input import CollectionTarget, Feed
from bloomish.targets.roles_and_nodes import Roles, TargetRole, target_roles


def refuse_equal_rows(feeds: Iterable[Feed], declared: Roles) -> None:
    """Raise BloomishError if a sum would count two rows of some files as one."""
    by_input: dict[CollectionTarget, list[Feed]] = defaultdict(list)
    for feed in feeds:
        if feed.rows is not None:
            by_input[feed.selection].append(feed)
    for selection, files in by_input.items():
        if (found := _sum_of(selection, declared)) and (row := _repeated_row(files)):
            raise BloomishError(_error_text(*found, row, files))


def equal_row_finder(feed: Feed, declared: Roles) -> Callable[[Sequence[Row]], str]:
    """Return a function that takes each batch of a feed.

    For standard input, it returns an error about the first row that a sum has counted only once.
    Otherwise it returns "".
    """
    found = _sum_of(feed.selection, declared) if feed.rows is None else None
    digests = set[bytes]()

    def find(rows: Sequence[Row]) -> str:
        nonlocal found
        for row in rows if found else ():
            digest = blake2b(row_text("", row).encode(errors="replace"), digest_size=16).digest()
            if found and digest in digests:
                text, found = _error_text(*found, row, [feed]), None
                return text
            digests.add(digest)
        return ""

    return find


def _sum_of(selection: CollectionTarget, declared: Roles) -> tuple[ir.Collection, ir.Rule] | None:
    """Return a fed input and a rule that adds up its values, unless equal rows are meant as one."""
    written = target_roles(declared.target.uncoordinated or declared.target)
    role_name = declared.role_of_node(selection.nodes[0]).name
    inputs = [
        (role, collection)
        for role in written.roles
        for collection in role.program.collections
        if (role.name, collection.name) == (role_name, selection.collection)
    ]
    if not inputs:  # a plan may have inserted the input
        return None
    ((role, fed),) = inputs
    rule = None if is_ignored("equal-rows", fed.span) else _adding_rule(written, role, fed)
    return (fed, rule) if rule else None


def _error_text(fed: ir.Collection, rule: ir.Rule, row: Row, files: Sequence[Feed]) -> str:
    error = Diagnostic(
        "equal-rows",
        fed.span,
        f"{row_text(fed.name, row)} is twice in {' and '.join(one.name for one in files)}, "
        f"and the sum at {location_text(rule.span)} would count it once",
        f"give `{fed.name}` and the file a column that tells the rows apart, such as an id",
    )
    return f"{error}\n{error.how_to_ignore}"


def _adding_rule(declared: Roles, role: TargetRole, fed: ir.Collection) -> ir.Rule | None:
    """Return a rule that adds up values that come from an input, with no key on their way."""
    heads: dict[str, list[str]] = defaultdict(list)
    sums: dict[str, ir.Rule] = {}
    for other in declared.roles:
        keyless = {
            one.name: _vertex(other, one)
            for one in other.program.collections
            if not any(column.key for column in one.columns)
        }
        for rule in other.program.rules:
            totals = [arg for arg in rule.args if isinstance(arg, ir.Aggregate)]
            added = [one.value for one in totals if one.kind.adds and one.value is not None]
            for atom in filter(is_positive, rule.body):
                if atom.collection not in keyless or rule.op == "<-":
                    continue
                bound = {name for arg in atom.args for name in variables_of(arg)}
                if any(bound.intersection(variables_of(value)) for value in added):
                    sums.setdefault(keyless[atom.collection], rule)
                elif not totals and rule.head in keyless:
                    heads[keyless[atom.collection]].append(keyless[rule.head])
    reached = reachable_from([_vertex(role, fed)], heads.__getitem__)
    return next((sums[vertex] for vertex in reached if vertex in sums), None)


def _vertex(role: TargetRole, collection: ir.Collection) -> str:
    """Return a name that a channel has at all roles, and another collection at only one."""
    return collection.wire or f"{role.name}:{collection.name}"


def _repeated_row(files: Sequence[Feed]) -> Row | None:
    """Return a row that comes twice.  A large file is read again, so keep only its hashes."""

    def rows() -> Iterator[Row]:
        return (row for file in files for row in file.rows or ())

    hashes: set[int] = set()
    repeated: set[int] = set()
    for number in map(hash, rows()):
        (repeated if number in hashes else hashes).add(number)
    suspects: set[Row] = set()
    for row in rows() if repeated else ():
        if row in suspects:
            return row
        if hash(row) in repeated:
            suspects.add(row)
    return None
