"""The program with which a replica of store format 2 begins.

Such a store does not hold its program, and its replicas may have stopped at different slots.
Output deduplication numbers the replies, so it must begin at the same slot at all replicas.  So a
replica first sends plain replies, as its old release did.  The log then switches the version.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.rule_origins import OUTPUT_DEDUPLICATION


def with_plain_replies(program: ir.Program) -> ir.Program:
    """Return a program that sends each reply on its own channel, without a number."""
    collections = {collection.name: collection for collection in program.collections}
    channels = {
        channel.wire: channel.name for channel in program.collections if channel.kind == "channel"
    }
    rules = []
    for rule in program.rules:
        is_reply = rule.origin == OUTPUT_DEDUPLICATION and rule.head.endswith(".reply")
        match rule.args, rule.body:
            case (_, ir.TupleExpr((ir.Const(str(wire)), *_))), (ir.Atom() as reply,) if is_reply:
                name = channels.setdefault(wire, f"{reply.collection}_plain")
                view = collections[reply.collection]
                # The plan no longer says whether the user's channel was durable, so lose no reply.
                plain = replace(view, name=name, kind="channel", wire=wire, durable=True)
                collections.setdefault(name, plain)
                rules.append(replace(rule, head=name, args=reply.args, op="<~"))
            case _:
                rules.append(rule)
    return replace(program, collections=tuple(collections.values()), rules=tuple(rules))
