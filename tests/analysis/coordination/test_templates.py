"""Templates: only the placeholder for the user's collection is replaced."""

from bloomish import Program, ir
from bloomish.analysis.coordination.editing.template_instantiation import (
    instantiate_template,
    template_columns,
)
from bloomish.analysis.coordination.templates import commit, log
from bloomish.ir.text import TextWriter

WRITE = ir.Collection(
    "write",
    "channel",
    (
        ir.Column("to", ir.Plain("Address")),
        ir.Column("name", ir.Plain("str")),
        ir.Column("node", ir.Plain("int")),
    ),
)
LABELS: dict[str, ir.Expr] = {
    "entry": ir.Const("Register.write"),
    "entry@": ir.Const("Register.write@"),
    "lock": ir.Var("node"),
}


def texts(template: type[Program], **names: str) -> list[str]:
    """Return a template's rules, filled in for the channel `write`."""
    program = instantiate_template(template, "order", names, template_columns(WRITE), LABELS)
    return [TextWriter().rule(rule) for rule in program.rules]


def test_a_row_becomes_the_columns_of_the_channel() -> None:
    assert texts(log.Delivered, ordered="order.ordered_write") == [
        "order.ordered_write(here, field(command, 1, str), field(command, 2, int)) <= "
        'order.deliver(_, command) & (field(command, 0, str) == "Register.write")'
    ]


def test_a_column_that_is_called_like_a_variable_of_the_template_gets_another_name() -> None:
    sent_to, submitted = texts(log.SubmittedForSome)
    assert sent_to == "order.sent_to(collect(node), name, node_) <= order.sent(node, name, node_)"
    assert submitted == (
        'order.submit(("Register.write@", name, node_, nodes)) <= order.sent_to(nodes, name, node_)'
    )
    (part,) = texts(commit.Sent)
    assert part == (
        'order.single(tag, (node, "Register.write", (name, node_), node_)) <= '
        "order.sent(tag, node, name, node_)"
    )


def test_what_follows_a_row_in_a_tuple_moves() -> None:
    (rule,) = texts(log.DeliveredToSome)
    assert "each(node, field(command, 3, Any))" in rule


def test_only_what_the_template_itself_declares_is_declared() -> None:
    program = instantiate_template(log.Delivered, "order", {}, template_columns(WRITE), LABELS)
    assert [(c.name, len(c.columns)) for c in program.collections] == [("order.ordered", 3)]
