"""The cases in which atomic commit would break a guarantee of the program, and is refused."""

from collections.abc import Iterable, Mapping, Sequence, Set

from bloomish import ir
from bloomish.analysis.coordination.intent.fan_out import FanOut, fan_outs, reaches_several_nodes
from bloomish.analysis.coordination.intent.transaction_detection import RoleAndCollection
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.walk import atoms_of


def lost_fifo_order_reason(system: AnalysisGraph, entries: Iterable[RoleAndCollection]) -> str:
    """If an entry is a FIFO channel, return why it cannot carry transactions; otherwise ""."""
    for _, node in entries:
        if (channel := system.nodes[node].collection).fifo:
            return (
                f"{channel.name} is a FIFO channel, which cannot carry transactions: declare it "
                "with durable=True instead. The commit keeps the order of each sender"
            )
    return ""


def split_transaction_reason(
    system: AnalysisGraph, wires: Set[str], home: Iterable[RoleAndCollection]
) -> str:
    """Describe a message that would belong to two transactions, or return "".

    The message would be a part of its sender's transaction, and also start one at its receiver.

    `wires` are the channels whose messages senders submit as transactions.  `home` has the triggers
    that their receivers submit.
    """
    for _, node in sorted(home):
        trigger = system.nodes[node].collection
        if trigger.kind != "channel":
            continue
        for name, role in system.roles.items():
            for fan_out in fan_outs(name, role.program, wires | {trigger.wire}):
                heads = {
                    system.collection_id(name, message.rule.head) for message in fan_out.messages
                }
                if node in heads and (
                    len(fan_out.messages) > 1 or reaches_several_nodes(system, fan_out)
                ):
                    return (
                        f"{trigger.name} belongs together with the other messages of "
                        f"{fan_out.trigger}, and also with those that its receiver sends on, but a "
                        f"row can be in only one transaction: let {name} send all of them, or let "
                        "the receiver send only if its own check holds"
                    )
    return ""


def stale_send_reason(
    system: AnalysisGraph,
    sending: Iterable[FanOut],
    home: Set[RoleAndCollection],
    entries: Iterable[RoleAndCollection],
) -> str:
    """Describe a message built from rows that another transaction may change before the commit.

    A trigger at `home` sends its messages when it arrives, and takes effect only at its commit.
    """
    for fan_out in sending:
        if (fan_out.role, system.collection_id(fan_out.role, fan_out.trigger)) not in home:
            continue
        own = (node for role, node in entries if role == fan_out.role)
        changed = system.downstream_collections(own, lambda rule_node: rule_node.op != "<~")
        for message in fan_out.messages:
            for atom in atoms_of(message.rule):
                if atom == message.trigger:
                    continue
                if system.collection_id(fan_out.role, atom.collection) in changed:
                    return (
                        f"{message.rule.name} reads {atom.collection} when {fan_out.trigger} "
                        f"arrives, but other transactions may change {atom.collection} before this "
                        f"one commits: let {fan_out.trigger} bring these values along"
                    )
    return ""


def undividable_reason(
    system: AnalysisGraph, sending: Iterable[FanOut], per: Mapping[str, Sequence[str]]
) -> str:
    """Describe a rule whose messages a line with `per` cannot divide, or return ""."""
    for fan_out in sending:
        trigger = system.collection_id(fan_out.role, fan_out.trigger)
        is_one_row = system.nodes[trigger].kind in SOURCES or (
            fan_out.for_one_tick and all(unit.rule.origin for unit in system.producers[trigger])
        )
        for message in fan_out.messages:
            if system.collection_id(fan_out.role, message.rule.head) not in per:
                continue
            if per.get(trigger):
                return (
                    f"a row of {fan_out.trigger} cannot belong to several transactions: leave it "
                    "out of the line with `per`"
                )
            if not is_one_row:
                return (
                    f"each row of {fan_out.trigger} starts a transaction of its own, whatever "
                    f"`per` says: let {message.rule.name} begin with a timer, an input or a channel"
                )
    return ""


def self_dependent_vote_reason(program: ir.Program, path: str) -> str:
    """Describe a table that a declined part changes in the same tick in which a vote reads it."""
    reads: dict[str, list[str]] = {}
    for rule in program.rules:
        if rule.op == "<=":
            reads.setdefault(rule.head, []).extend(atom.collection for atom in atoms_of(rule))
    kinds = {collection.name: collection.kind for collection in program.collections}
    cycle = next(
        component
        for component in strongly_connected_components(kinds, reads)
        if f"{path}.declined" in component
    )
    if tables := [name for name in cycle if kinds[name] == "table"]:
        return (
            f"a vote depends on {min(tables)}, which the same messages change with `<=`, even if "
            "they are refused: write `<+`"
        )
    return ""
