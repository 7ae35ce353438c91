"""Keeps the switches of a replica in the order of the log, also if it skips to a snapshot.

A replica that is offered a snapshot of another version *jumps*: it switches to that version before
it has the snapshot.  Until then, its own configuration still demands the old version.  After a
rollback, the old version is the installed one, so the replica could switch back.  It would then
have forgotten the version that the others run, and could never catch up.  A late offer from an
earlier epoch could do the same.

So the replica notes the epoch and the version of each such offer, and switches only to the version
of the latest epoch that it knows.  A note must outlive the restart, so it is a row of the durable
table `able`, such as "epoch 66 c5ee507bc9ec".  The next snapshot deletes the notes.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import reduce
from typing import Any

from bloomish import ir
from bloomish.programs.log.interface import (
    ABLE,
    CONFIGURATION,
    INSTALLED,
    RUNNING,
    Configuration,
    Reached,
)
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.log_rule_builder import (
    ANY,
    INT,
    WILD,
    LogRuleBuilder,
    make_comparison,
)

_NOTE = "epoch "
"""How a note begins.  The name of a version has no space."""
_OFFER = "offer"


def add_jump_rules(program: ir.Program) -> ir.Program:
    """Add the rules that keep the notes to each log of a program."""
    return reduce(_add_notes_to_log, log_prefixes(program), program)


def _add_notes_to_log(program: ir.Program, log: str) -> ir.Program:
    new = LogRuleBuilder(program, log, "jumping")
    if not new.has_collections(ABLE, INSTALLED, RUNNING, _OFFER):
        return program
    has = new.make_atom
    reached, mine, row = map(ir.Var, ("reached", "mine", "row"))
    theirs = ir.Field(reached, Reached._fields.index("configuration"), ANY)
    epoch = ir.Field(theirs, Configuration._fields.index("epoch"), INT)
    version = ir.Field(theirs, Configuration._fields.index("version"), ir.Plain("str"))
    new.add_rule(
        has(ABLE, ir.Method("format", ir.Const(_NOTE + "{} {}"), (epoch, version))),
        "<+",
        has(_OFFER, WILD, WILD, reached),
        has(RUNNING, WILD, mine),
        make_comparison(version, "!=", mine),
    )
    new.add_rule(has(ABLE, row), "<-", has(INSTALLED), has(ABLE, row), ir.Condition(_is_note(row)))

    def spare_notes(old: ir.Rule) -> ir.Rule:
        """Let the rule that forgets versions at a switch leave the notes alone."""
        if old.head != log + ABLE or old.op != "<-":
            return old
        (forgotten,) = old.args
        assert not isinstance(forgotten, ir.Aggregate)
        return replace(old, body=(*old.body, ir.Condition(ir.Unary("not", _is_note(forgotten)))))

    return new.program(map(spare_notes, program.rules))


def _is_note(row: ir.Expr) -> ir.Expr:
    return ir.Method("startswith", row, (ir.Const(_NOTE),))


def is_outdated(version: str, log: str, logs: Iterable[str], evaluator: Evaluator) -> bool:
    """Return whether a switch that `log` asks for would take the node back to an earlier epoch.

    `logs` are the prefixes of all logs of the node.
    """
    for each in logs:
        rows: Any = evaluator.contents(each + ABLE)
        notes = [row.split(" ", 2) for (row,) in rows if row.startswith(_NOTE)]
        if not notes:
            continue
        epoch, latest = max((int(epoch), name) for _, epoch, name in notes)
        rows = evaluator.contents(each + CONFIGURATION)
        own = Configuration(*rows[0][0]) if rows else None
        if own is not None and own.epoch >= epoch:
            if each == log and version != own.version:
                return True
        elif version != latest:
            return True
    return False
