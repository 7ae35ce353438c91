"""Describes, one line each, how two versions of a program differ."""

from collections.abc import Iterator, Mapping, Sequence

from bloomish import ir
from bloomish.ir.call_compatibility import answer_columns
from bloomish.ir.operation_signatures import Parameters
from bloomish.ir.service_structure import Written, source_services
from bloomish.ir.text import type_text, value_text
from bloomish.ir.type_compatibility import former_names, is_widening


def columns_text(columns: Sequence[ir.Column], defaults: bool = True) -> str:
    """Return columns as they are declared, without their former names."""

    def declared(column: ir.Column) -> str:
        text = type_text(column.type)
        if defaults and column.default:
            text = f"Default({text}, {value_text(column.default[0])})"
        return f"Key({text})" if column.key else text

    return ", ".join(f"{column.name}={declared(column)}" for column in columns)


def _diff_lines(old: Mapping[str, str], new: Mapping[str, str]) -> Iterator[str]:
    """Yield the removed and the added declarations, as a diff does."""
    for name in {**old, **new}:
        if old.get(name) != new.get(name):
            yield from [f"- {name} = {old[name]}"] if name in old else ()
            yield from [f"+ {name} = {new[name]}"] if name in new else ()


def changed_tables(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the durable tables and invariants that differ.  Protocols are left out."""

    def declared(program: ir.Program) -> dict[str, str]:
        source = program.service.source if program.service else None
        stored = (
            collection
            for collection in program.collections
            if collection.kind == "table" and collection.durable
        )
        invariants = (
            collection
            for collection in (source or program).collections
            if collection.kind == "invariant"
        )
        own = (collection for collection in (*stored, *invariants) if "." not in collection.name)
        return {
            collection.name: f"{collection.kind}({columns_text(collection.columns)})"
            for collection in own
        }

    return _diff_lines(declared(old), declared(new))


def changed_calls(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the operations, queries, timers and tasks whose declarations or rules differ."""

    def declared(service: Written, name: str) -> str:
        parameters = Parameters.of(service, name)
        answer = answer_columns(service, name)
        text = f"{service.operations[name].kind}({columns_text(parameters.columns)})"
        text += f".returns({columns_text(answer)})" if answer else ""
        return text + ", with caller()" * parameters.has_caller

    def rules(service: Written, name: str) -> set[object]:
        return {_without_omitted_columns(service, rule) for rule in service.operation_rules(name)}

    if services := source_services(old, new):
        before, after = (
            {name: declared(service, name) for name in service.operations} for service in services
        )
        yield from _diff_lines(before, after)
        for name in after:
            if before.get(name) != after[name]:
                continue
            if rules(services[0], name) != rules(services[1], name):
                yield f"~ {name} has other rules"


def _without_omitted_columns(service: Written, rule: ir.Rule) -> object:
    """Return a rule without the columns that it omits, so that a new column is no difference."""

    def given(collection: str, args: Sequence[ir.HeadArg], is_head: bool) -> object:
        pairs = zip(service.collections[collection].columns, args, strict=True)
        return collection, *(
            (column.name, arg)
            for column, arg in pairs
            if arg not in (map(ir.Const, column.default) if is_head else [ir.Wild()])
        )

    body = (
        (literal.negated, given(literal.collection, literal.args, False))
        if isinstance(literal, ir.Atom)
        else literal
        for literal in rule.body
    )
    return given(rule.head, rule.args, True), rule.op, *body


def changed_classes(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the operations that become free, escrow or ordered."""

    def classes(service: ir.Service | None) -> dict[str, str]:
        if service is None:
            return {}
        found = {
            operation.name: "ordered"
            for operation in service.operations
            if operation.kind == "operation"
        }
        return found | dict.fromkeys(service.free, "free") | dict.fromkeys(service.escrow, "escrow")

    before, after = classes(old.service), classes(new.service)
    for name, word in after.items():
        if before.get(name, word) != word:
            yield f"{name} was {before[name]}, and is {word}"


def client_incompatibilities(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield why calls of an old client would end in an error."""
    if (services := source_services(old, new)) is None:
        return
    before, after = services
    for name, operation in before.operations.items():
        if operation.kind not in ("operation", "query"):
            continue
        if name not in after.operations:
            yield f"{name} is gone"
            continue
        if after.operations[name].kind != operation.kind:
            yield f"{name} is no {operation.kind} any more"
        earlier = Parameters.of(before, name)
        present = Parameters.of(after, name)
        if present.has_caller and not earlier.has_caller:
            yield f"{name} needs a caller"
        names = former_names(earlier.columns, present.columns)
        known = dict(zip(names, present.columns, strict=True))
        for column in earlier.columns:
            if (other := known.pop(column.name, None)) is None:
                yield f"{name} takes no `{column.name}` any more"
            elif not is_widening(column.type, other.type):
                yield f"{name} takes {type_text(other.type)} as `{other.name}`"
            elif column.default and not other.default:
                yield f"{name} needs `{other.name}`"
            if other and column.was and column.was not in (other.name, other.was):
                yield (
                    f"{name} takes no `{column.was}` any more, the earlier name of `{column.name}`"
                )
        yield from (
            f"{name} needs `{column.name}`" for column in known.values() if not column.default
        )
        for column in answer_columns(before, name)[len(answer_columns(after, name)) :]:
            yield f"the answer of {name} lacks `{column.name}`"
