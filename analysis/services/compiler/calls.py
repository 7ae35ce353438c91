"""The rules that run the calls of one operation: refusals, then writes, then invariants.

The calls pass through *stages*.  A later stage has only the calls that no earlier one has refused,
so its rules cannot fail for the others.
"""

from __future__ import annotations

from bloomish import ir
from bloomish.analysis.services.compiler.builder import (
    ANY,
    CALL,
    INT,
    STR,
    WILD,
    Scratch,
    absent,
    atom,
    fresh,
    test,
    unkeyed,
    unpacked,
)
from bloomish.analysis.services.compiler.invariants import new_violations
from bloomish.analysis.services.compiler.pages import has_pages
from bloomish.analysis.services.compiler.reading import Reader, head_of, of_call
from bloomish.analysis.services.compiler.states import apply
from bloomish.analysis.services.compiler.untyped import may_store_untyped_sets
from bloomish.analysis.services.compiler.writes import Body, Writes
from bloomish.checks.origins import ARGUMENTS
from bloomish.ir.service import (
    ANSWER,
    DUE,
    HASHED,
    ID,
    MADE_SECRET,
    REFUSE,
    SECRET,
    SECRET_KEY,
    part,
    sort_columns,
    sort_places,
)
from bloomish.ir.walk import atoms_of
from bloomish.programs.serving.functions import (
    page_prefix_between,
    page_prefix_in_order,
    secret_of_call,
)
from bloomish.programs.serving.records import NOT_DUE

REPEATED = "repeated"
NO_KEY = "the log has not yet agreed on the key of secrets"
_RANK, _REASON, _ROW, _PLACE = map(ir.Var, ("rank", "reason", "row", "place"))


class Calls:
    """Adds the rules of an operation to an `Evaluation`, which is embedded at `evaluation`.

    An `early` call only reports its writes.  So do the calls of a commit, which have the operation
    name `commit`.  All other calls change the base.
    """

    def __init__(
        self, reader: Reader, name: str, evaluation: str, early: bool, commit: str = ""
    ) -> None:
        self._reader = reader
        self._out = reader.out
        self._service = reader.service
        self._operation = self._service.operations[name]
        self._evaluation = evaluation
        self._rules = self._service.rules_of(name)
        self._parameters = self._service.collections[name].columns
        self._scratches: dict[str, Scratch] = {}
        self._own = {
            rule.head: None
            for rule in self._rules
            if self._service.write_of(rule) is None
            and rule.head not in (part(name, REFUSE), part(name, ANSWER))
        }
        self._stage = self._out.per_call(f"{reader.path}.call", self._parameters)
        call = self._its("call", CALL, ir.Const(commit or name), ARGUMENTS)
        needed = [atom(SECRET_KEY, WILD, WILD)] if self._service.makes_a_secret(name) else []
        self._out.rule(self._stage(CALL, *unpacked(ARGUMENTS, self._parameters)), call, *needed)
        for key in needed:
            self._out.rule(self._its("postponement", CALL, ir.Const(NO_KEY)), call, absent(key))
        self.refusals: list[tuple[ir.Rule, ir.Atom]] = []
        """Each `refuse` rule, with an atom that matches the calls which it refuses."""
        self._refuse()
        self._answer()
        self.writes = self._write(early, early or bool(commit))
        for scratch in self._own:
            self._scratch(scratch)

    def _its(self, name: str, *args: ir.HeadArg) -> ir.Atom:
        return ir.Atom(f"{self._evaluation}.{name}", args)  # type: ignore[arg-type]

    def _body(self, rule: ir.Rule) -> Body:
        return self._reader.body(rule, own=self._of_the_call)

    def _of_the_call(self, literal: ir.Atom) -> Body | None:
        name = self._operation.name
        if literal.collection == name:
            return [of_call(self._stage, literal)]
        if literal.collection == part(name, ID):
            return [test("==", arg, CALL) for arg in literal.args if arg != WILD]
        if literal.collection in self._own:
            return [of_call(self._scratch(literal.collection), literal)]
        return None

    def _scratch(self, name: str) -> Scratch:
        """Return a scratch of the operation.  It is computed in the first stage that reads it."""
        if name not in self._scratches:
            columns = self._service.collections[name].columns
            rows = self._out.per_call(f"{self._reader.path}.{name}", columns)
            self._scratches[name] = rows
            if name == part(self._operation.name, SECRET):
                self._secret(rows)
            else:
                for rule in self._rules:
                    if rule.head == name:
                        self._out.rewritten(rule, rows(CALL, *head_of(rule)), self._body(rule))
        return self._scratches[name]

    def _secret(self, rows: Scratch) -> None:
        """Add the rules that compute the secret of each call."""
        key = ir.Var("key")
        secret = ir.Var("secret")
        call = self._stage(CALL, *(WILD for _ in self._parameters))
        hashed = ir.Call(secret_of_call._decl.name, (key, CALL))
        self._out.rule(rows(CALL, hashed), call, atom(SECRET_KEY, WILD, key))
        self._out.rule(atom(MADE_SECRET, CALL, secret), rows(CALL, secret))

    # --- refusals

    def _refuse(self) -> None:
        """Add the `refuse` rules, in order.  Only a rule that can fail starts a new stage."""
        head = part(self._operation.name, REFUSE)
        rules = [*self._own_refusals(head), *(rule for rule in self._rules if rule.head == head)]
        columns = (ir.Column("rank", INT), ir.Column("reason", STR))
        refused = None
        for rank, rule in enumerate(rules):
            if refused is not None and self._can_fail(rule):
                self._next_stage(refused)
                refused = None
            if refused is None:
                refused = self._out.per_call(f"{self._reader.path}.refused", columns)
                self._out.rule(
                    self._its("refusal", CALL, _RANK, _REASON), refused(CALL, _RANK, _REASON)
                )
            head_ = refused(CALL, ir.Const(rank), *head_of(rule))
            self._out.rewritten(rule, head_, self._body(rule))
            self.refusals.append((rule, refused(CALL, ir.Const(rank), WILD)))
        if refused is not None:
            self._next_stage(refused)

    def _own_refusals(self, head: str) -> list[ir.Rule]:
        """Return the implicit `refuse` rules: a timer is not due, or a new key is already taken."""
        name = self._operation.name
        service = self._service
        row = fresh("v", len(self._parameters))
        id_ = ir.Var("id")
        call = atom(name, *row)
        bodies: list[tuple[str, tuple[ir.Literal, ...]]] = []
        if self._operation.kind == "timer":
            bodies.append((NOT_DUE, (call, absent(atom(part(name, DUE), *row)))))
        for (table, place), prefixes in service.minted().items():
            for prefix, minting in prefixes.items():
                if name not in minting:
                    continue
                source = atom(part(name, SECRET if prefix.endswith(HASHED) else ID), id_)
                text = prefix.removesuffix(HASHED)
                key = ir.Binary("+", ir.Const(text), id_) if text else id_
                width = len(service.collections[table].columns)
                taken = atom(table, *(key if other == place else WILD for other in range(width)))
                bodies.append((REPEATED, (call, source, taken)))
        return [ir.Rule("", head, (ir.Const(reason),), "<=", body) for reason, body in bodies]

    def _can_fail(self, rule: ir.Rule) -> bool:
        views = self._reader.views
        return views.can_fail(rule) or any(
            atom.collection in self._own
            or (views.is_view(atom.collection) and not views.is_safe(atom.collection))
            for atom in atoms_of(rule)
        )

    def _next_stage(self, refused: Scratch) -> None:
        row = fresh("v", len(self._parameters))
        before = self._stage
        self._stage = self._out.per_call(f"{self._reader.path}.call", self._parameters)
        passed = absent(refused(CALL, WILD, WILD))
        self._out.rule(self._stage(CALL, *row), before(CALL, *row), passed)

    # --- the answer

    def _answer(self) -> None:
        operation = self._operation
        out = self._out
        path = self._reader.path
        declared = self._service.collections.get(part(operation.name, ANSWER))
        if declared is None:
            return
        rows = out.per_call(f"{path}.answer", unkeyed(declared.columns))
        for rule in self._rules:
            if rule.head == declared.name:
                out.rewritten(rule, rows(CALL, *head_of(rule)), self._body(rule))
        row = fresh("v", len(declared.columns))
        whole = ir.TupleExpr(row)
        found = rows(CALL, *row)
        if not operation.first:
            out.rule(self._its("answer", CALL, ir.Const(0), whole), found)
            return
        order = sort_places(sort_columns(operation), [column.name for column in declared.columns])
        columns = (ir.Column("rank", INT), ir.Column("row", ANY))
        places = [out.per_call(f"{path}.places", columns) for _ in order]
        ranks = out.per_call(f"{path}.ranks", columns)
        numbers = (_PLACE, *fresh("place", len(order))[1:])
        signed: list[ir.Expr] = []
        for (column, descending), scratch, number in zip(order, places, numbers, strict=True):
            out.rule(scratch(CALL, ir.Aggregate("index", row[column], CALL), whole), found)
            signed.append(ir.Unary("-", number) if descending else number)
        rank = ir.Aggregate("index", ir.TupleExpr((*signed, _ROW)), CALL)
        placed = (
            scratch(CALL, number, _ROW) for scratch, number in zip(places, numbers, strict=True)
        )
        out.rule(ranks(CALL, rank, _ROW), *placed)
        among_first = test("<", _RANK, ir.Const(operation.first - has_pages(operation)))
        out.rule(self._its("answer", CALL, _RANK, _ROW), ranks(CALL, _RANK, _ROW), among_first)
        if has_pages(operation):
            self._last_of_page(ranks, order)

    def _last_of_page(self, ranks: Scratch, order: tuple[tuple[int, bool], ...]) -> None:
        """Add the rules that put the last row of a full page into the answer.

        The row's rank encodes how much of the row the cursor needs.
        """
        size = ir.Const(self._operation.first)
        following = ir.Var("following")
        last = ranks(CALL, ir.Const(self._operation.first - 1), _ROW)
        between, by = (
            (page_prefix_in_order, order) if order[1:] else (page_prefix_between, order[0][0])
        )
        prefix = ir.Call(between._decl.name, (_ROW, following, ir.Const(by)))
        head = self._its("answer", CALL, ir.Binary("+", size, prefix), _ROW)
        self._out.rule(head, last, ranks(CALL, size, following))
        self._out.rule(self._its("answer", CALL, size, _ROW), last, absent(ranks(CALL, size, WILD)))

    # --- writes and invariants

    def _write(self, early: bool, reports: bool) -> list[Writes]:
        out = self._out
        service = self._service
        reader = self._reader
        by_table: dict[str, list[ir.Rule]] = {}
        for rule in self._rules:
            if (written := service.write_of(rule)) is not None:
                by_table.setdefault(written[0], []).append(rule)
        writes = [Writes(reader, table, rules, self._body) for table, rules in by_table.items()]
        conflicts = [
            (table_writes.table, table_writes.key, body)
            for table_writes in writes
            for body in table_writes.conflicts()
        ]
        guard = self._violate("conflict", conflicts)
        after = reader.after({table_writes.table: table_writes.changes for table_writes in writes})
        self._violate(
            "violation",
            [
                (name, fresh("v", len(service.collections[name].columns)), body)
                for name in service.invariants
                for body in new_violations(name, reader, after, *guard)
            ],
        )
        has_sets = may_store_untyped_sets(reader.out.source)
        for table_writes in writes:
            message = ir.Const(f"the counter `{table_writes.table}` would go beyond 2**62")
            for body in table_writes.overflows(early):
                out.rule(self._its("failure", CALL, message), *body)
            # Fail the early attempt, so that the call goes through the log instead.  The log
            # carries the call's arguments and not its writes, so the set keeps its type.
            if early and has_sets:
                for body in table_writes.untyped_sets():
                    out.rule(self._its("failure", CALL, ir.Const("a set needs its type")), *body)
            if reports:
                for write, body in table_writes.packed(marks=has_sets and not early):
                    out.rule(self._its("write", CALL, write), *body)
            else:
                apply(
                    out,
                    service,
                    table_writes.table,
                    table_writes.changes,
                    CALL,
                    self._its("success", CALL),
                )
        return writes

    def _violate(self, kind: str, found: list[tuple[str, tuple[ir.Var, ...], Body]]) -> Body:
        """Refuse each call for which one of the bodies has a row.

        Return the literals that hold for all other calls.
        """
        if not found:
            return []
        columns = (ir.Column("reason", STR), ir.Column("row", ANY))
        rows = self._out.per_call(f"{self._reader.path}.{kind}", columns)
        for name, row, body in found:
            self._out.rule(rows(CALL, ir.Const(name), ir.TupleExpr(row)), *body)
        self._out.rule(self._its("refusal", CALL, ir.Const(0), _REASON), rows(CALL, _REASON, WILD))
        self._out.rule(self._its("evidence", CALL, _REASON, _ROW), rows(CALL, _REASON, _ROW))
        return [absent(rows(CALL, WILD, WILD))]
