"""`sql("CREATE VIEW ...")`: views over a program's collections, written in SQL.

The SQL reader, and with it sqlglot, is imported only when a program uses it. So all other programs
start without it.
"""

from collections.abc import Iterable
from typing import Any

from bloomish import ir
from bloomish.notation import class_body_scope
from bloomish.notation.class_body_records import StatedFacts, StatedRule
from bloomish.notation.collections import Collection
from bloomish.notation.source_locations import fail, span_of_frame, user_frame


def sql(text: Any, outputs: str | Iterable[str] = (), dialect: str = "") -> None:
    """Add SQL views over the collections declared so far, including inherited ones.

    Each view becomes a scratch of its name, or an output if `outputs` names it. The rules below may
    use it like any other collection.
    """
    span = span_of_frame(user_frame())
    here = class_body_scope.require_scope("`sql`")
    if not isinstance(text, str):
        fail("TYP14", "`sql` takes a text", 'write `sql("CREATE VIEW ...")`')
    from bloomish.readers.sql.reader import translate_embedded_views
    from bloomish.readers.sql.scalar_evaluation import sql_value

    known = _readable_collections(here)
    wanted = frozenset(outputs.replace(",", " ").split() if isinstance(outputs, str) else outputs)
    declared = {name: found._data for name, found in known.items()}
    added, views = translate_embedded_views(text, declared, {*known, *here}, wanted, dialect, span)
    by_name = {found.name: found for found in known.values()}
    for data in added.collections:
        by_name[data.name] = Collection(data, root=here)
        here.statements.declared.append(by_name[data.name])
        if data.name in views:
            dict.__setitem__(here, data.name, by_name[data.name])
    for rule in added.rules:
        read = (
            by_name[literal.collection] for literal in rule.body if isinstance(literal, ir.Atom)
        )
        uses = frozenset({by_name[rule.head], sql_value, *read})
        stated = StatedRule(by_name[rule.head], rule.args, rule.op, rule.body, uses, rule.span)
        here.statements.rules.append(stated)
    for facts in added.facts:
        given = StatedFacts(by_name[facts.collection], facts.rows, None, facts.span)
        here.statements.facts.append(given)


def _readable_collections(here: class_body_scope.Scope) -> dict[str, Collection]:
    """Return the collections that a view may read, by their SQL names."""
    by_name: dict[str, Collection] = {}
    for base in here.bases:
        for cls in base.__mro__:
            inner = vars(cls).get("_bloomish_scope")
            if inner is not None:
                for declared in inner.statements.declared:
                    if isinstance(declared, Collection):
                        by_name.setdefault(declared.name, declared)
    for declared in here.statements.declared:
        if isinstance(declared, Collection):
            by_name[declared.name] = declared
    return by_name
