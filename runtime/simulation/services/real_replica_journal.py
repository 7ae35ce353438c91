"""Lets real replicas of a service say what they run, so that one machine can judge it.

A journal is a table in memory, shown as an output.  It changes nothing that is stored or sent to
other replicas.  Tasks return an invented result, because their arguments are invented, too.
"""

import random
import types
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.service_structure import RUN, SERVING, part_name
from bloomish.notation.cluster import Cluster
from bloomish.notation.elaborate import Compiled
from bloomish.notation.program import Program
from bloomish.programs.serving.functions import secret_of_call
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from bloomish.runtime.simulation.services.reference_machine import Machine
from bloomish.runtime.trace.secret_key_redaction import TEST_KEY
from bloomish.targets.roles_and_nodes import TargetRole, target_roles
from bloomish.targets.target_spec import TargetSpec

JOURNAL = "torture.journal"
_KEPT = "torture.kept"
# The kinds of journal records that say what the log has done at a position.
TURN = "turn"
RAN = "ran"
SKIPPED = "skipped"
BUNDLED = "bundled"
RESULT = "result"
VIEWED = "viewed"
"""The kind of journal record for a query or an early call that has read the replica's state."""
PENDING = "pending"
"""The kind of journal record for a call that was pending in that state."""

_POSITION, _TIME, _KIND, _ROW, _ID = map(ir.Var, ("position", "time", "kind", "row", "id"))
_ANY = ir.Wild()


def journaled(target: str) -> Cluster:
    """Return the cluster of a target, in which each service keeps a journal."""
    declared = target_roles(load_target(TargetSpec(target)))
    return Cluster(
        **{role.name: _journaled_class(role) * len(role.nodes) for role in declared.roles}
    )


def needs_journal(machine: Machine) -> bool:
    """Return whether a service does something that the answers to its clients do not show."""
    return machine.partition is None or any(
        operation.kind in ("timer", "task") or machine.reads_clock(name)
        for name, operation in machine.operations.items()
    )


def _journaled_class(role: TargetRole) -> Any:
    compiled = Compiled(role.program, role.externals)
    if role.program.service is not None:
        machine = Machine(role.program, role.externals)
        functions = {**role.externals.functions, **_stub_tasks(machine)}
        functions[secret_of_call._decl.name] = _known_secret
        program = (
            _add_journal_rules(role.program, machine) if needs_journal(machine) else role.program
        )
        compiled = Compiled(program, replace(role.externals, functions=functions))
    cls = types.new_class(role.program.name, (Program,))
    type.__setattr__(cls, "_bloomish_compiled", compiled)
    return cls


def _known_secret(key: str, id_: str) -> object:
    """Return the secret of a call under a key that the judge knows."""
    return secret_of_call.__wrapped__(TEST_KEY, id_)


def _stub_tasks(machine: Machine) -> dict[str, Callable[..., object]]:
    def returning(name: str) -> Callable[..., object]:
        result = CallGenerator(machine, random.Random(0)).value(machine.schemas[name].types[-1])
        return lambda *arguments: result

    tasks = (operation.name for operation in machine.operations.values() if operation.function)
    return {part_name(name, RUN): returning(name) for name in tasks}


def _add_journal_rules(program: ir.Program, machine: Machine) -> ir.Program:
    def read(name: str, *args: ir.Expr) -> ir.Atom:
        return ir.Atom(f"{SERVING}.{name}", args)

    turn = (read("round_end", _POSITION), read("logged.now", _TIME))
    declared = {collection.name.removeprefix(f"{SERVING}.") for collection in program.collections}
    no_scan = replace(read("schedule", _ID, _ANY), negated=True)
    view = (
        read("local.call", _ID, _ANY, _ANY),
        read("order.log.applied", _POSITION),
        read("local.now", _TIME),
        *[no_scan] * ("schedule" in declared),
    )
    noted: dict[str, tuple[ir.Expr, tuple[ir.Atom, ...]]] = {
        TURN: (ir.Const(()), turn),
        RAN: (_ROW, (*turn, read("running_call", _ROW))),
        SKIPPED: (
            _ROW,
            (*turn, read("delivered_call", _ANY, _ANY, _ROW, _ANY, _ANY, ir.Const(False))),
        ),
        BUNDLED: (_ROW, (*turn, read("admitted_call", _ROW))),
        RESULT: (ir.TupleExpr((_ID, _ROW)), (*turn, read("logged.result", _ID, _ROW))),
        VIEWED: (_ID, view),
        PENDING: (ir.TupleExpr((_ID, _ROW)), (*view, read("pending_call", *[_ANY] * 4, _ROW))),
    }
    if "pending_call" not in declared:  # the service has no free calls
        del noted[BUNDLED], noted[PENDING]
    if machine.partition:
        call = ir.TupleExpr((_ID, _KIND, _ROW))
        noted = {
            TURN: noted[TURN],
            RAN: (call, (*turn, read("logged.call", *call.items))),
            VIEWED: (call, (read("local.call", *call.items), *view[1:])),
        }
    rules = [
        ir.Rule(f"{_KEPT}_{kind}", _KEPT, (_POSITION, _TIME, ir.Const(kind), row), "<+", body)
        for kind, (row, body) in noted.items()
    ]
    # After a change of leader, all commands of a round may be repetitions, which do nothing.
    idle = (ir.Binary("+", _POSITION, ir.Const(1)), _TIME, ir.Const(TURN), ir.Const(()))
    repeated = (
        read("order.turn", _POSITION, *[_ANY] * 4),
        replace(read("round_end", _ANY), negated=True),
        read("agreed", _TIME),
    )
    rules.append(ir.Rule(f"{_KEPT}_idle", _KEPT, idle, "<+", repeated))
    all_columns = (_POSITION, _TIME, _KIND, _ROW)
    rules.append(
        ir.Rule(f"{JOURNAL}_1", JOURNAL, all_columns, "<=", (ir.Atom(_KEPT, all_columns),))
    )
    kinds: tuple[ir.PlainName, ...] = ("int", "float", "str", "Any")
    columns = tuple(
        ir.Column(variable.name, ir.Plain(kind))
        for variable, kind in zip(all_columns, kinds, strict=True)
    )
    added = (ir.Collection(_KEPT, "table", columns), ir.Collection(JOURNAL, "output", columns))
    return replace(program, collections=program.collections + added, rules=(*program.rules, *rules))
