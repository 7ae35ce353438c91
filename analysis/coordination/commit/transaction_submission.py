"""The rules that let a role submit a transaction instead of sending its messages one by one.

The inserted rules are those of `templates/commit.py`: every message becomes a part, and the parts
of one trigger are gathered into one transaction.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.editing.template_instantiation import (
    instantiate_template,
    template_columns,
)
from bloomish.analysis.coordination.intent.fan_out import FanOut, TriggeredSend
from bloomish.analysis.coordination.templates import commit as templates
from bloomish.notation.program import Program


class SubmissionRules:
    """The collections and rules that let one role submit transactions.

    `locks` says which column of a collection, by its label, is locked.  If no column is locked, all
    parts for a node share one lock.  `per` has the columns that divide a channel's rows into
    transactions, by the same label.
    """

    def __init__(
        self, path: str, locks: Mapping[str, int], per: Mapping[str, Sequence[str]]
    ) -> None:
        self.per = per
        self.path = path
        self.locks = locks
        self.collections: list[ir.Collection] = []
        self.rules: list[ir.Rule] = []
        self.count = 0

    def submit(self, fan_out: FanOut, program: ir.Program, own: ir.Collection | None) -> None:
        """Submit all messages of a trigger as one transaction, or as one for each receiver.

        `own` is the trigger's collection, if the trigger changes the node that it reaches.
        """
        self.count += 1
        names = {
            "single": f"{self.path}.part_{self.count}",
            "gathered": f"{self.path}.parts_{self.count}",
        }
        for number, message in enumerate(fan_out.messages, 1):
            sent = f"{self.path}.sent_{self.count}_{number}"
            channel = next(
                collection
                for collection in program.collections
                if collection.name == message.rule.head
            )
            columns = [column.name for column in channel.columns]
            places = [*map(columns.index, self.per.get(row_label(channel), ()))]
            self.rules.append(self._send_with_trigger_head(fan_out, message, sent, places))
            self._add_template(templates.Sent, channel, {**names, "sent": sent})
        if own is not None:
            trigger = ir.Const(fan_out.trigger)
            self._add_template(
                templates.Trigger, own, {**names, "entry": own.name}, {"trigger": trigger}
            )
        box = f"{self.path}.{'submit' if fan_out.for_one_tick else 'keep'}"
        self._add_program(
            instantiate_template(templates.Gathered, self.path, {**names, "submit": box})
        )

    def submit_external_rows(self, entry: ir.Collection) -> None:
        """Submit each row from outside the cluster as a transaction for the node that got it."""
        self._add_template(templates.Arrived, entry, {"entry": entry.name})

    @staticmethod
    def _send_with_trigger_head(
        fan_out: FanOut, message: TriggeredSend, head: str, per: Sequence[int]
    ) -> ir.Rule:
        """Return the sending rule with another head, whose first column names the transaction."""
        trigger = tuple(
            ir.Var(f"trigger_{place}") if isinstance(arg, ir.Wild) else arg
            for place, arg in enumerate(message.trigger.args)
        )
        dividing = (message.rule.args[place] for place in (*[0] * fan_out.by_receiver, *per))
        values = (*trigger, *(arg for arg in dividing if not isinstance(arg, ir.Aggregate)))
        tag = ir.TupleExpr((ir.Const(fan_out.trigger), *values))
        body = tuple(
            replace(message.trigger, args=trigger) if literal is message.trigger else literal
            for literal in message.rule.body
        )
        return replace(message.rule, head=head, op="<=", args=(tag, *message.rule.args), body=body)

    def _add_template(
        self,
        template: type[Program],
        entry: ir.Collection,
        names: Mapping[str, str],
        texts: Mapping[str, ir.Expr] | None = None,
    ) -> None:
        label = row_label(entry)
        locked = self.locks.get(label)
        lock = ir.Const("") if locked is None else ir.Var(entry.columns[locked].name)
        texts = {"entry": ir.Const(label), "lock": lock, **(texts or {})}
        self._add_program(
            instantiate_template(template, self.path, names, template_columns(entry), texts)
        )

    def _add_program(self, program: ir.Program) -> None:
        self.collections += program.collections
        self.rules += program.rules
