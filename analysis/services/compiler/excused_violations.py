"""Finds the excused violations to which a call would add a row: see `violation_members.py`.

These rules run only for a call that touches a violation which exists already.  They compare its
members before the call and after it.  That is rare, so all operations share one copy of the rules.

While rows are excused, each replica computes the invariants again every few seconds, for at most a
twentieth of its time.
"""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.base_and_pending_state import ChangeScratches
from bloomish.analysis.services.compiler.magic_sets import BodyRewriter
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    WILD,
    Scratch,
    fresh_variables,
    negated_atom,
    without_keys,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.violation_members import MemberViews
from bloomish.ir.service_structure import AFTER, BEFORE, EXCUSED, METERED, SERVING, Written


def grown_violation_body(
    invariant: str, before: BodyRewriter, after: BodyRewriter, excused: Sequence[ir.Literal]
) -> list[ir.Literal] | None:
    """Return a body that binds `v0`, `v1`, ... to each violation that gains a member.

    The body `excused` binds them to each old violation that the call touches.  Return None if no
    violation can gain a member.
    """
    out = before.out
    ordered = METERED[0]
    owner = f"{ordered}{SERVING}" if before.path.startswith(ordered) else before.path
    names = [rule.name for rule in before.views.rules(invariant)]
    path = f"{owner}.{EXCUSED}.{names[0]}"
    if path not in out.shared:
        source = Written(out.written_service)
        rules = (rule for rule in source.views[invariant] if rule.name in names)
        members = MemberViews(source, ViewProperties(source).with_only(*rules), invariant)
        out.shared[path] = members.name and _Comparison(replace(before, path=path), members)
    if not isinstance(shared := out.shared[path], _Comparison):
        return None
    columns = without_keys(before.service.collections[invariant].columns)
    row = fresh_variables("v", len(columns))
    touched = out.add_per_call_scratch(f"{before.path}.{EXCUSED}.{invariant}", columns)
    out.add_rule(touched(CALL, *row), *excused)
    part = [row[place] for place in shared.places]
    out.add_rule(shared.asked(CALL, *part), touched(CALL, *row))
    for table, copy in shared.changes.items():
        if (own := after.changes.get(table)) is None:
            continue
        for given, copied in ((own.masked, copy.masked), (own.rows, copy.rows)):
            if given is not None and copied is not None:
                values = CALL, *fresh_variables("w", len(given.order) - 1)
                out.add_rule(copied(*values), touched(CALL, *(WILD for _ in row)), given(*values))
    return [touched(CALL, *row), shared.grown(CALL, *part)]


class _Comparison:
    """The rules that find which of the `asked` violations have `grown` by some `changes`."""

    def __init__(self, reader: BodyRewriter, members: MemberViews) -> None:
        service = members.added_to(reader.service)
        columns = service.collections[members.name].columns

        def scratch(name: str, shown: Sequence[ir.Column]) -> Scratch:
            return reader.out.add_per_call_scratch(f"{reader.path}.{name}", without_keys(shown))

        self.places = members.places
        self.asked, self.grown = (scratch(name, columns[:-2]) for name in ("asked", "grown"))
        self.changes: dict[str, ChangeScratches] = {}
        for table in sorted(service.base_tables(members.name)):
            stored = service.collections[table].columns
            masked = scratch(f"{table}.masked", stored[: service.key_size(table)])
            self.changes[table] = ChangeScratches(masked, scratch(f"{table}.rows", stored))
        reader = replace(reader, service=service, views=ViewProperties(service), keeps=False)
        row = fresh_variables("v", len(columns))
        reads = ir.Rule("", "", (), "<=", (ir.Atom(members.name, row),))
        later, earlier = (
            replace(reader, path=f"{reader.path}.{state}", changes=changes).rewrite_body(
                reads, self.asked(CALL, *row[:-2])
            )
            for state, changes in ((AFTER, self.changes), (BEFORE, {}))
        )
        assert isinstance(earlier[-1], ir.Atom)
        reader.out.add_rule(self.grown(CALL, *row[:-2]), *later, negated_atom(earlier[-1]))
