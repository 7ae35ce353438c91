"""The rules that run the calls of one operation: refusals, then writes, then invariants.

The calls pass through *stages*.  A later stage has only the calls that no earlier one has refused,
so its rules cannot fail for the others.
"""

from collections.abc import Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.base_and_pending_state import add_apply_rules
from bloomish.analysis.services.compiler.invariant_deltas import new_violation_bodies
from bloomish.analysis.services.compiler.magic_sets import (
    BodyRewriter,
    current_call_atom,
    per_call_head,
)
from bloomish.analysis.services.compiler.pagination import supports_pagination
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    CALL,
    INT,
    STR,
    WILD,
    Scratch,
    fresh_variables,
    make_atom,
    make_comparison,
    negated_atom,
    tuple_fields,
    without_keys,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import may_store_untyped_sets
from bloomish.analysis.services.compiler.write_rules import Body, TableWrites, compile_writes
from bloomish.checks.call_footprints import ARGUMENTS
from bloomish.ir.service_structure import (
    ANSWER,
    DUE,
    HASHED,
    ID,
    MADE_SECRET,
    REFUSE,
    SECRET,
    SECRET_KEY,
    part_name,
    sort_columns,
    sort_positions_and_directions,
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


class Refusal(NamedTuple):
    """A `refuse` rule, and an atom that matches the calls which it refuses."""

    rule: ir.Rule
    refused: ir.Atom


class CompiledOperation(NamedTuple):
    """What further rules can read about the calls of an operation."""

    refusals: list[Refusal]
    writes: list[TableWrites]


def compile_operation(
    reader: BodyRewriter, name: str, *, early: bool, commit: str = "", is_legal: bool = False
) -> CompiledOperation:
    """Add the rules of an operation to the reader's `Evaluation`.

    An `early` call only reports its writes.  So do the calls of a commit, which have the operation
    name `commit`.  All other calls change the base.  With `is_legal`, no violation is excused; an
    `early` call counts only in such a state.
    """
    compiler = _CallCompiler(reader, name)
    compiler.add_first_stage(commit or name)
    refusals = compiler.add_refusal_rules(compiler.all_refusals())
    compiler.add_answer_rules()
    writes = compiler.add_write_rules(early, early or bool(commit), early or is_legal)
    compiler.add_unread_scratches()
    return CompiledOperation(refusals, writes)


def compile_refusals(
    reader: BodyRewriter, name: str, run: str, rules: Sequence[ir.Rule]
) -> list[Refusal]:
    """Add only some `refuse` rules of an operation, for the calls that are named `run`."""
    compiler = _CallCompiler(reader, name)
    compiler.add_first_stage(run)
    return compiler.add_refusal_rules(rules)


class _CallCompiler:
    """Holds what the rules of one operation share: its scratches, and its latest stage."""

    _stage: Scratch

    def __init__(self, reader: BodyRewriter, name: str) -> None:
        self._reader = reader
        self._out = reader.out
        self._service = reader.service
        self._operation = self._service.operations[name]
        self._rules = self._service.operation_rules(name)
        self._parameters = self._service.collections[name].columns
        self._scratches: dict[str, Scratch] = {}
        self._own = {
            rule.head: None
            for rule in self._rules
            if self._service.table_write_of_rule(rule) is None
            and rule.head not in (part_name(name, REFUSE), part_name(name, ANSWER))
        }

    def add_first_stage(self, run: str) -> None:
        """Add the stage that has the calls which are named `run`."""
        self._stage = self._out.add_per_call_scratch(f"{self._reader.path}.call", self._parameters)
        call = self._evaluation_atom("call", CALL, ir.Const(run), ARGUMENTS)
        needs_key = self._service.makes_a_secret(self._operation.name)
        needed = [make_atom(SECRET_KEY, WILD, WILD)] if needs_key else []
        self._out.add_rule(
            self._stage(CALL, *tuple_fields(ARGUMENTS, self._parameters)), call, *needed
        )
        for key in needed:
            self._out.add_rule(
                self._evaluation_atom("postponement", CALL, ir.Const(NO_KEY)),
                call,
                negated_atom(key),
            )

    def add_unread_scratches(self) -> None:
        """Add the scratches of the operation that no stage has read."""
        for scratch in self._own:
            self._operation_scratch(scratch)

    def _evaluation_atom(self, name: str, *args: ir.HeadArg) -> ir.Atom:
        return ir.Atom(f"{self._reader.evaluation}.{name}", args)  # type: ignore[arg-type]

    def _rewritten_body(self, rule: ir.Rule) -> Body:
        return self._reader.rewrite_body(rule, own=self._call_literal_body)

    def _call_literal_body(self, literal: ir.Atom) -> Body | None:
        name = self._operation.name
        if literal.collection == name:
            return [current_call_atom(self._stage, literal)]
        if literal.collection == part_name(name, ID):
            return [make_comparison("==", arg, CALL) for arg in literal.args if arg != WILD]
        if literal.collection in self._own:
            return [current_call_atom(self._operation_scratch(literal.collection), literal)]
        return None

    def _operation_scratch(self, name: str) -> Scratch:
        """Return a scratch of the operation.  It is computed in the first stage that reads it."""
        if name not in self._scratches:
            columns = self._service.collections[name].columns
            rows = self._out.add_per_call_scratch(f"{self._reader.path}.{name}", columns)
            self._scratches[name] = rows
            if name == part_name(self._operation.name, SECRET):
                self._add_secret_rules(rows)
            else:
                for rule in self._rules:
                    if rule.head == name:
                        self._out.add_rewritten_rule(
                            rule, rows(CALL, *per_call_head(rule)), self._rewritten_body(rule)
                        )
        return self._scratches[name]

    def _add_secret_rules(self, rows: Scratch) -> None:
        """Add the rules that compute the secret of each call."""
        key = ir.Var("key")
        secret = ir.Var("secret")
        call = self._stage(CALL, *(WILD for _ in self._parameters))
        hashed = ir.Call(secret_of_call._decl.name, (key, CALL))
        self._out.add_rule(rows(CALL, hashed), call, make_atom(SECRET_KEY, WILD, key))
        self._out.add_rule(make_atom(MADE_SECRET, CALL, secret), rows(CALL, secret))

    # --- refusals

    def all_refusals(self) -> list[ir.Rule]:
        """Return the implicit `refuse` rules, and then those that are written."""
        head = part_name(self._operation.name, REFUSE)
        return [
            *self._implicit_refusals(head),
            *(rule for rule in self._rules if rule.head == head),
        ]

    def add_refusal_rules(self, rules: Sequence[ir.Rule]) -> list[Refusal]:
        """Add the `refuse` rules, in order.  Only a rule that can fail starts a new stage."""
        columns = (ir.Column("rank", INT), ir.Column("reason", STR))
        refusals = []
        refused = None
        for rank, rule in enumerate(rules):
            if refused is not None and self._can_fail(rule):
                self._next_stage(refused)
                refused = None
            if refused is None:
                refused = self._out.add_per_call_scratch(f"{self._reader.path}.refused", columns)
                self._out.add_rule(
                    self._evaluation_atom("refusal", CALL, _RANK, _REASON),
                    refused(CALL, _RANK, _REASON),
                )
            head_ = refused(CALL, ir.Const(rank), *per_call_head(rule))
            self._out.add_rewritten_rule(rule, head_, self._rewritten_body(rule))
            refusals.append(Refusal(rule, refused(CALL, ir.Const(rank), WILD)))
        if refused is not None:
            self._next_stage(refused)
        if any(rule.status for rule in rules):
            self._add_status_rules(refusals)
        return refusals

    def _add_status_rules(self, refusals: Sequence[Refusal]) -> None:
        """Make the HTTP status of the first `refuse` rule that matches the evidence of a refusal.

        So the status is part of the outcome, wherever that is sent or remembered.  All other
        evidence consists of tuples, so a client can tell a status from it.
        """
        path = self._reader.path
        rank_column = ir.Column("rank", INT)
        ranks = self._out.add_per_call_scratch(f"{path}.refusal_ranks", (rank_column,))
        first = self._out.add_per_call_scratch(f"{path}.first_refusal", (rank_column,))
        for stage in dict.fromkeys(refused.collection for _, refused in refusals):
            self._out.add_rule(ranks(CALL, _RANK), make_atom(stage, CALL, _RANK, WILD))
        self._out.add_rule(first(CALL, ir.Aggregate("min", _RANK)), ranks(CALL, _RANK))
        for rank, (rule, refused) in enumerate(refusals):
            if rule.status:
                self._out.add_rule(
                    self._evaluation_atom("evidence", CALL, _REASON, ir.Const(rule.status)),
                    first(CALL, ir.Const(rank)),
                    make_atom(refused.collection, CALL, ir.Const(rank), _REASON),
                )

    def _implicit_refusals(self, head: str) -> list[ir.Rule]:
        """Return the implicit `refuse` rules: a timer is not due, or a new key is already taken."""
        name = self._operation.name
        service = self._service
        row = fresh_variables("v", len(self._parameters))
        id_ = ir.Var("id")
        call = make_atom(name, *row)
        bodies: list[tuple[str, tuple[ir.Literal, ...]]] = []
        if self._operation.kind == "timer":
            bodies.append((NOT_DUE, (call, negated_atom(make_atom(part_name(name, DUE), *row)))))
        for (table, place), prefixes in service.minted_key_columns().items():
            for prefix, minting in prefixes.items():
                if name not in minting:
                    continue
                source = make_atom(part_name(name, SECRET if prefix.endswith(HASHED) else ID), id_)
                text = prefix.removesuffix(HASHED)
                key = ir.Binary("+", ir.Const(text), id_) if text else id_
                width = len(service.collections[table].columns)
                taken = make_atom(
                    table, *(key if other == place else WILD for other in range(width))
                )
                bodies.append((REPEATED, (call, source, taken)))
        return [ir.Rule("", head, (ir.Const(reason),), "<=", body) for reason, body in bodies]

    def _can_fail(self, rule: ir.Rule) -> bool:
        views = self._reader.views
        return views.can_fail(rule) or any(
            atom.collection in self._own
            or (views.is_view(atom.collection) and not views.view_never_fails(atom.collection))
            for atom in atoms_of(rule)
        )

    def _next_stage(self, refused: Scratch) -> None:
        row = fresh_variables("v", len(self._parameters))
        before = self._stage
        self._stage = self._out.add_per_call_scratch(f"{self._reader.path}.call", self._parameters)
        passed = negated_atom(refused(CALL, WILD, WILD))
        self._out.add_rule(self._stage(CALL, *row), before(CALL, *row), passed)

    # --- the answer

    def add_answer_rules(self) -> None:
        """Add the `answer` rules, and those that rank their rows."""
        operation = self._operation
        out = self._out
        path = self._reader.path
        declared = self._service.collections.get(part_name(operation.name, ANSWER))
        if declared is None:
            return
        rows = out.add_per_call_scratch(f"{path}.answer", without_keys(declared.columns))
        for rule in self._rules:
            if rule.head == declared.name:
                out.add_rewritten_rule(
                    rule, rows(CALL, *per_call_head(rule)), self._rewritten_body(rule)
                )
        row = fresh_variables("v", len(declared.columns))
        whole = ir.TupleExpr(row)
        found = rows(CALL, *row)
        if not operation.first:
            out.add_rule(self._evaluation_atom("answer", CALL, ir.Const(0), whole), found)
            return
        order = sort_positions_and_directions(
            sort_columns(operation), [column.name for column in declared.columns]
        )
        columns = (ir.Column("rank", INT), ir.Column("row", ANY))
        places = [out.add_per_call_scratch(f"{path}.places", columns) for _ in order]
        ranks = out.add_per_call_scratch(f"{path}.ranks", columns)
        numbers = (_PLACE, *fresh_variables("place", len(order))[1:])
        signed: list[ir.Expr] = []
        for (column, descending), scratch, number in zip(order, places, numbers, strict=True):
            out.add_rule(scratch(CALL, ir.Aggregate("index", row[column], CALL), whole), found)
            signed.append(ir.Unary("-", number) if descending else number)
        rank = ir.Aggregate("index", ir.TupleExpr((*signed, _ROW)), CALL)
        placed = (
            scratch(CALL, number, _ROW) for scratch, number in zip(places, numbers, strict=True)
        )
        out.add_rule(ranks(CALL, rank, _ROW), *placed)
        among_first = make_comparison(
            "<", _RANK, ir.Const(operation.first - supports_pagination(operation))
        )
        out.add_rule(
            self._evaluation_atom("answer", CALL, _RANK, _ROW),
            ranks(CALL, _RANK, _ROW),
            among_first,
        )
        if supports_pagination(operation):
            self._add_page_boundary_rules(ranks, order)

    def _add_page_boundary_rules(self, ranks: Scratch, order: tuple[tuple[int, bool], ...]) -> None:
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
        head = self._evaluation_atom("answer", CALL, ir.Binary("+", size, prefix), _ROW)
        self._out.add_rule(head, last, ranks(CALL, size, following))
        self._out.add_rule(
            self._evaluation_atom("answer", CALL, size, _ROW),
            last,
            negated_atom(ranks(CALL, size, WILD)),
        )

    # --- writes and invariants

    def add_write_rules(self, early: bool, reports: bool, is_legal: bool) -> list[TableWrites]:
        """Add the rules that check the writes, and then apply or report them."""
        out = self._out
        service = self._service
        reader = self._reader
        by_table: dict[str, list[ir.Rule]] = {}
        for rule in self._rules:
            if (written := service.table_write_of_rule(rule)) is not None:
                by_table.setdefault(written[0], []).append(rule)
        writes = [
            compile_writes(reader, table, rules, self._rewritten_body)
            for table, rules in by_table.items()
        ]
        conflicts = [
            (table_writes.table, table_writes.key, body)
            for table_writes in writes
            for body in table_writes.conflict_bodies()
        ]
        guard = self._refuse_violations("conflict", conflicts)
        after = reader.for_state_after(
            {table_writes.table: table_writes.changes for table_writes in writes}
        )
        self._refuse_violations(
            "violation",
            [
                (name, fresh_variables("v", len(service.collections[name].columns)), body)
                for name in service.invariants
                for body in new_violation_bodies(name, reader, after, *guard, is_legal=is_legal)
            ],
        )
        has_sets = may_store_untyped_sets(reader.out.written_service)
        for table_writes in writes:
            message = ir.Const(f"the counter `{table_writes.table}` would go beyond 2**62")
            for body in table_writes.overflow_bodies(early):
                out.add_rule(self._evaluation_atom("failure", CALL, message), *body)
            # Fail the early attempt, so that the call goes through the log instead.  The log
            # carries the call's arguments and not its writes, so the set keeps its type.
            if early and has_sets:
                for body in table_writes.untyped_set_bodies():
                    out.add_rule(
                        self._evaluation_atom("failure", CALL, ir.Const("a set needs its type")),
                        *body,
                    )
            if reports:
                for write, body in table_writes.packed_writes(marks=has_sets and not early):
                    out.add_rule(self._evaluation_atom("write", CALL, write), *body)
            else:
                add_apply_rules(
                    out,
                    service,
                    table_writes.table,
                    table_writes.changes,
                    CALL,
                    self._evaluation_atom("success", CALL),
                )
        return writes

    def _refuse_violations(
        self, kind: str, found: list[tuple[str, tuple[ir.Var, ...], Body]]
    ) -> Body:
        """Refuse each call for which one of the bodies has a row.

        Return the literals that hold for all other calls.
        """
        if not found:
            return []
        columns = (ir.Column("reason", STR), ir.Column("row", ANY))
        rows = self._out.add_per_call_scratch(f"{self._reader.path}.{kind}", columns)
        for name, row, body in found:
            self._out.add_rule(rows(CALL, ir.Const(name), ir.TupleExpr(row)), *body)
        self._out.add_rule(
            self._evaluation_atom("refusal", CALL, ir.Const(0), _REASON), rows(CALL, _REASON, WILD)
        )
        self._out.add_rule(
            self._evaluation_atom("evidence", CALL, _REASON, _ROW), rows(CALL, _REASON, _ROW)
        )
        return [negated_atom(rows(CALL, WILD, WILD))]
