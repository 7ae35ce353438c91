"""Checks that a service is a program for one machine, and finds the rules of each operation."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from bloomish import ir
from bloomish.checks.missing_rows import default_reason, requested_refusal
from bloomish.ir import collection_renaming
from bloomish.ir.column_updates import body_without_lookup, row_lookup_atom, updated_row_key
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import ADD, ANSWER, DUE, FAILED, ID, REFUSE, SERVING, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions

_INSTEAD = {
    "channel": "replicas share all tables, so they need no messages",
    "roster": "a service is written for one machine, so it needs no addresses",
    "input": "declare an `operation`",
    "output": "declare a `query`, or give an operation an answer with `.returns(...)`",
    "periodic": "declare a `timer`, and derive its `due` rows from `now()`",
    "eventually": "state what must never happen as an `invariant`",
}
_NOT_AGREED = (
    (ir.Here, "`here`", "pass what differs between callers as a parameter"),
    (ir.TickNumber, "`tick_number()`", "use `now()`, or keep a number in a table"),
    (ir.Random, "`random()`", "use the call's secret, as in `draw.secret(x)`, or pass a parameter"),
)


def checked_service(program: ir.Program, service: ir.Service) -> ir.Program:
    """Return a program as a service, or raise ProgramError for its first mistake.

    In the result, each rule that belongs to an operation reads the call directly.  And `choose`
    takes the least value, so that no seed decides what a call does.  Each operation has its own
    copy of a scratch that several of them derive.  A rule refuses each `set` of a missing row,
    and each `or_refuse` becomes a rule.
    """
    program = _duplicate_shared_scratches(program, service)
    check = _ServiceChecker(program, service)
    check.check_declarations()
    for rule in program.rules:
        check.check_determinism(rule)
    owners = check.operation_by_rule()
    for rule in program.rules:
        check.check_head(rule, owners.get(rule.name))
    requests = [rule for rule in program.rules if rule.if_missing]
    refusals = [
        *(requested_refusal(program, rule, owners[rule.name]) for rule in requests),
        *(
            missing_row_refusal(rule, owners[rule.name])
            for rule in program.rules
            if rule.sets and not rule.if_missing
        ),
    ]
    owners |= {refusal.name: check.results[refusal.head] for refusal in refusals}
    stated = (replace(rule, if_missing=None) if rule.if_missing else rule for rule in program.rules)
    program = replace(program, rules=(*stated, *refusals))
    operations = tuple(
        replace(
            operation,
            rules=tuple(
                rule.name for rule in program.rules if owners.get(rule.name) == operation.name
            ),
        )
        for operation in service.operations
    )
    for operation in operations:
        if operation.attempts and part_name(operation.name, FAILED) not in owners.values():
            raise _unhandled_failure_error(
                check.collections[part_name(operation.name, FAILED)], operation.name
            )
    rules = tuple(
        check.with_call_atom(with_deterministic_choose(rule), owners.get(rule.name))
        for rule in program.rules
    )
    return replace(program, rules=rules, service=replace(service, operations=operations))


def operations_by_call_collection(program: ir.Program, service: ir.Service) -> dict[str, list[str]]:
    """Return the collections that hold rows of a call, with the operations that can fill each."""
    names = [operation.name for operation in service.operations]
    found = {
        name: {operation_name}
        for operation_name in names
        for name in (operation_name, part_name(operation_name, ID))
    }
    parts = {
        part_name(operation_name, name)
        for operation_name in names
        for name in (REFUSE, ANSWER, DUE)
    }
    parts |= {part_name(counter.name, ADD) for counter in service.counters}
    scratches = {
        collection.name for collection in program.collections if collection.kind == "scratch"
    } - parts
    again = True
    while again:
        again = False
        for rule in program.rules:
            if rule.head not in scratches:
                continue
            read = [found[atom.collection] for atom in atoms_of(rule) if atom.collection in found]
            if read and (new := set.intersection(*read) - found.get(rule.head, set())):
                found.setdefault(rule.head, set()).update(new)
                again = True
    return {name: sorted(owners) for name, owners in found.items()}


def _duplicate_shared_scratches(program: ir.Program, service: ir.Service) -> ir.Program:
    """Copy each scratch that several operations derive, and the rules that mention it."""
    found = operations_by_call_collection(program, service)
    taken = {collection.name for collection in program.collections}
    copies = {}
    for name, names in found.items():
        if len(names) <= 1:
            continue
        for operation in names:
            copy = f"{name}_of_{operation}"
            while copy in taken:
                copy += "_"
            copies[name, operation] = copy
            taken.add(copy)
    shared = {name for name, _ in copies}
    direct = {
        name: operation.name
        for operation in service.operations
        for name in (
            operation.name,
            *(part_name(operation.name, last) for last in (ID, REFUSE, ANSWER)),
        )
    }

    def own(operation: str, name: str) -> str:
        return copies.get((name, operation), name)

    def copied(rule: ir.Rule) -> Iterator[ir.Rule]:
        read = [atom.collection for atom in atoms_of(rule)]
        if shared.isdisjoint((rule.head, *read)):
            yield rule
            return
        owners = {direct[name] for name in (rule.head, *read) if name in direct}
        owners = owners or {caller for name in read for caller in found.get(name, ())}
        for owner in sorted(owners or found[rule.head]):
            for name in read:
                if owner not in found.get(name, (owner,)):
                    raise _two_operations_error(rule, *sorted((owner, found[name][0])))
            copy = collection_renaming.rename_rule(rule, partial(own, owner))
            yield replace(copy, name=f"{rule.name}_of_{owner}" if len(owners) != 1 else rule.name)

    collections = (
        replace(collection, name=own(operation, collection.name))
        for collection in program.collections
        for operation in found.get(collection.name, [""])
    )
    for facts in program.facts:
        if facts.collection not in shared:
            continue
        what = f"several operations derive `{facts.collection}`, so it cannot have facts"
        raise ProgramError(facts.span, what, "keep the facts in a `const`", code="SRV13")
    rules = (copy for rule in program.rules for copy in copied(rule))
    return replace(program, collections=tuple(collections), rules=tuple(rules))


def missing_row_refusal(rule: ir.Rule, owner: str) -> ir.Rule:
    """Return the rule that refuses a call if the row that it sets is missing."""
    body = body_without_lookup(rule)
    key = updated_row_key(rule)
    row = (*row_lookup_atom(rule).args[: len(key)], *(ir.Wild() for _ in rule.sets))
    missing = ir.Atom(rule.head, row, negated=True, span=rule.span)
    name = f"{rule.name}_missing"
    reason = ir.Const(default_reason(rule.head))
    return ir.Rule(
        name, part_name(owner, REFUSE), (reason,), "<=", (*body, missing), "set", rule.span
    )


def with_deterministic_choose(rule: ir.Rule) -> ir.Rule:
    """Return a rule in which `choose` takes the least value."""
    args = (
        replace(arg, name="min") if isinstance(arg, ir.Aggregate) and arg.kind.is_random else arg
        for arg in rule.args
    )
    return replace(rule, args=tuple(args))


class _ServiceChecker:
    def __init__(self, program: ir.Program, service: ir.Service) -> None:
        self.program = program
        self.collections = {collection.name: collection for collection in program.collections}
        self.kinds = {operation.name: operation.kind for operation in service.operations}
        self.calls = {
            name: operation_name
            for operation_name in self.kinds
            for name in (operation_name, part_name(operation_name, ID))
        }
        self.results = {
            part_name(operation_name, name): operation_name
            for operation_name in self.kinds
            for name in (REFUSE, ANSWER)
        }
        self.dues = {part_name(operation_name, DUE) for operation_name in self.kinds}
        self.counters = {counter.name: counter for counter in service.counters}
        self.adds = {part_name(name, ADD) for name in self.counters}

    def check_declarations(self) -> None:
        for collection in self.program.collections:
            if collection.kind in _INSTEAD and collection.name not in self.calls:
                what = f"a service has no {collection.kind}, such as `{collection.name}`"
                raise ProgramError(collection.span, what, _INSTEAD[collection.kind], code="SRV10")
            if collection.name.partition(".")[0] == SERVING:
                what = f"`{SERVING}` names the protocol that replicates a service"
                raise ProgramError(collection.span, what, "use another name", code="SRV04")
        promises: list[ir.Guard | ir.Assume | ir.Intent] = [*self.program.guards]
        promises += (*self.program.assumptions, *self.program.intents)
        for promise in promises:
            what = "a service takes no promises, because its classes are proved"
            raise ProgramError(promise.span, what, "state an `invariant`", code="SRV10")
        for facts in self.program.facts:
            if facts.at is not None:
                raise _numbered_tick_error(facts.span)

    def check_determinism(self, rule: ir.Rule) -> None:
        for kind, word, fix in _NOT_AGREED:
            if mentions(rule, kind):
                what = f"{word} differs between replicas, so a service cannot use it"
                raise ProgramError(rule.span, what, fix, code="SRV11")
        for atom in atoms_of(rule):
            name = atom.collection
            if atom.at is not None:
                raise _numbered_tick_error(rule.span)
            if name in self.results or name in self.adds:
                what = f"rules derive `{name}`, but cannot read it"
                fix = "derive the rows into a scratch, and read that in both rules"
                raise ProgramError(rule.span, what, fix, code="SRV12")
            if atom.negated and name in self.calls:
                raise _negated_call_error(rule, self.calls[name])

    def operation_by_rule(self) -> dict[str, str]:
        """Return the operation to which each rule belongs, unless it reads only state."""
        reads = self.calls | self.results
        owners: dict[str, str] = {}
        while True:
            before = len(owners)
            for rule in self.program.rules:
                names = (rule.head, *(atom.collection for atom in atoms_of(rule)))
                found = sorted({reads[name] for name in names if name in reads})
                if len(found) > 1:
                    raise _two_operations_error(rule, *found[:2])
                if found:
                    owners[rule.name] = found[0]
                    if self.collections[rule.head].kind == "scratch" and rule.head not in self.adds:
                        reads[rule.head] = found[0]
            if len(owners) == before:
                break
        for rule in self.program.rules:
            tied = any(
                is_positive(literal) and literal.collection in reads for literal in rule.body
            )
            if rule.name in owners and rule.head not in reads and not tied:
                raise _negated_call_error(rule, owners[rule.name])
        return owners

    def check_head(self, rule: ir.Rule, owner: str | None) -> None:
        name = rule.head
        kind = self.collections[rule.head].kind
        if kind == "table" or name in self.adds:
            self.write(rule, owner)
        elif rule.op != "<=":
            what = f"`{rule.op}` into the {kind} `{name}`, but a call takes one step"
            fix = "write `<=`, or keep the rows in a table"
            raise ProgramError(rule.span, what, fix, code="SRV14")
        elif owner is not None and (kind == "invariant" or name in self.dues):
            what = f"`{name}` describes the state, so it cannot read a call of `{owner}`"
            fix = f"read only tables; to test a call, write `{owner}.refuse(...) <= ...`"
            raise ProgramError(rule.span, what, fix, code="SRV15")
        elif kind == "invariant" and self.reads_time(rule):
            what = f"the invariant `{name}` reads `now()`, so time alone could violate it"
            fix = "test the time in a `refuse` rule, or let a `timer` act on it"
            raise ProgramError(rule.span, what, fix, code="SRV15")

    def write(self, rule: ir.Rule, owner: str | None) -> None:
        name = rule.head
        if owner is None:
            what = f"this rule writes `{name}`, but belongs to no operation"
            fix = "read an operation in the body; for rows that follow from tables, use a scratch"
            raise ProgramError(rule.span, what, fix, code="SRV16")
        if self.kinds[owner] == "query":
            what = f"the query `{owner}` writes `{name}`"
            raise ProgramError(rule.span, what, "make it an `operation`", code="SRV16")
        if rule.op == "<=":
            what = f"`<=` into `{name}`, but the writes of a call happen after its rules have run"
            raise ProgramError(rule.span, what, "write `<+`", code="SRV14")
        if name in self.counters and (rule.op != "<-" or self.counters[name].escrow):
            what = f"`{rule.op}` cannot write the counter `{name}`"
            fix = f"write `{name}.add(...) <+ ...`; `<-` drops a row of a counter without escrow"
            raise ProgramError(rule.span, what, fix, code="SRV17")

    def reads_time(self, rule: ir.Rule) -> bool:
        work = [rule]
        seen = {rule.head}
        while work:
            rule = work.pop()
            if mentions(rule, ir.Now):
                return True
            below = {atom.collection for atom in atoms_of(rule)} - seen
            seen |= below
            work += [
                view_rule
                for view_rule in self.program.rules
                if view_rule.head in below and view_rule.op == "<="
            ]
        return False

    def with_call_atom(self, rule: ir.Rule, owner: str | None) -> ir.Rule:
        if owner is None or any(atom.collection == owner for atom in atoms_of(rule)):
            return rule
        call = ir.Atom(owner, tuple(ir.Wild() for _ in self.collections[owner].columns))
        return replace(rule, body=(call, *rule.body))


def _unhandled_failure_error(failed: ir.Collection, task: str) -> ProgramError:
    columns = ", ".join(column.name for column in failed.columns)
    return ProgramError(
        failed.span,
        f"no rule reads `{failed.name}`, so `{task}` would give up its rows unnoticed",
        f"record the failure in a rule that reads `{failed.name}({columns})`",
        code="SRV05",
    )


def _numbered_tick_error(span: ir.Span) -> ProgramError:
    return ProgramError(span, "a service has no numbered ticks", "leave out `at`", code="SRV11")


def _two_operations_error(rule: ir.Rule, first: str, second: str) -> ProgramError:
    return ProgramError(
        rule.span,
        f"this rule belongs to both `{first}` and `{second}`, but a service runs one call at a "
        "time",
        "write a rule for each of the two; one operation passes rows to another through a table",
        code="SRV13",
    )


def _negated_call_error(rule: ir.Rule, owner: str) -> ProgramError:
    return ProgramError(
        rule.span,
        f"this rule asks for the absence of a call of `{owner}`, but a service sees only one call",
        f"read `{owner}(...)` without `notin`, and compare its arguments",
        code="SRV13",
    )
