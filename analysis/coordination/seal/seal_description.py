"""Describes seals in a plan: who waits for whom, and how many nodes take part."""

from collections.abc import Iterable, Iterator, Sequence

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import role_of
from bloomish.analysis.coordination.seal.blocked_reads import Wait
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.analysis.coordination.seal.seal_rewriting import SealedStream, SealRewriter
from bloomish.analysis.coordination.seal.stream_producers import WaitingRule
from bloomish.analysis.coordination.seal.undeclared_ends import AwaitedEnd


def seal_insertions(splice: SealRewriter, questions: Sequence[WaitingRule]) -> Iterator[Seal]:
    """Yield one insertion for each role that has a rule which waits for a seal."""
    plan = SealPlan(splice)
    for role in dict.fromkeys(question.unit.role for question in questions):
        yield plan.insertion(
            role, [question for question in questions if question.unit.role == role]
        )


class SealPlan:
    """Texts and counts for the streams of one insertion."""

    def __init__(self, splice: SealRewriter) -> None:
        self.splice = splice
        self.system = splice.system
        self.streams: dict[str, SealedStream] = splice.streams

    def insertion(self, role: str, questions: Sequence[WaitingRule]) -> Seal:
        streams = list(
            dict.fromkeys(
                node for question in questions for node in self.required_streams(question)
            )
        )
        scope_columns = tuple(
            dict.fromkeys(
                column.name for node in streams for column in self.partition_columns(node)
            )
        )
        channels = [node for node in streams if self.is_channel(node)]
        return Seal(
            role=role,
            points=tuple(question.point.id for question in questions),
            rules=tuple(question.unit.rule.name for question in questions),
            entries=tuple(streams),
            gate=scope_columns,
            inserted=tuple(self.splice.inserted),
            until=self.condition_text(streams),
            channels=len(channels),
            cycles=sum(self.streams[node].stream.is_cycle for node in channels),
            pairs=sum(map(self.pair_count, channels)),
            hops=max(map(self.hop_count, channels), default=0),
            beside=tuple(self.splice.beside),
            ends=tuple(AwaitedEnd.of(Wait(self.splice.survey, question)) for question in questions),
            held=tuple(name for (at, _), name in self.splice.retained.items() if at == role),
        )

    def condition_text(self, streams: Sequence[str]) -> str:
        """Return what a rule waits for, if it needs these streams."""
        if not streams:
            return "the rows that are sealed already are complete"
        conditions = list(self.end_condition_texts(streams))
        if any(map(self.is_channel, streams)):
            conditions.append("all rows have arrived")
        until = ", and ".join(conditions)
        ends = self.end_of_stream_inputs(streams)
        by = f" (a client says so by inserting {' and '.join(ends)})" if ends else ""
        return f"{until}{by}"

    def required_streams(self, question: WaitingRule) -> Iterator[str]:
        """Yield the streams that are sealed for a question, and the streams that they depend on."""
        queue = list(question.streams)
        seen: dict[str, None] = {}
        while queue:
            node = queue.pop(0)
            if node not in seen:
                seen[node] = None
                queue += [other for end in self.streams[node].stream.ends for other in end.channels]
        yield from seen

    def partition_columns(self, node: str) -> tuple[ir.Column, ...]:
        """Return the columns that divide a stream into parts."""
        sealed = self.streams[node]
        return sealed.part if sealed.stream.part else ()

    def is_channel(self, node: str) -> bool:
        return self.streams[node].is_channel

    def role_size(self, role: str) -> int:
        return self.system.roles[role].size

    def producer_count(self, node: str) -> int:
        """Return the number of nodes that send on a channel."""
        roles = {rule_node.role for rule_node in self.streams[node].stream.senders}
        return sum(self.role_size(role) for role in roles)

    def consumer_count(self, node: str) -> int:
        """Return the number of nodes that need the rows of a channel."""
        return sum(map(self.role_size, self.splice.receiving_roles(node)))

    def pair_count(self, node: str) -> int:
        """Count the pairs of a producer and a consumer.  On a cycle, any two nodes are a pair."""
        if self.streams[node].stream.is_cycle:
            nodes = sum(map(self.role_size, self.splice.declaring_roles(node)))
            return nodes * (nodes - 1)
        return self.producer_count(node) * self.consumer_count(node)

    def hop_count(self, node: str) -> int:
        """Count the channels between the end of a stream's inputs and the end of the stream."""
        sealed = self.streams[node]
        if not sealed.is_channel:
            return 0
        behind = {other for end in sealed.stream.ends for other in end.channels}
        return 1 + max(map(self.hop_count, behind), default=0)

    def end_condition_texts(self, nodes: Sequence[str]) -> Iterator[str]:
        """Yield what must be true before these streams have ended, in words."""
        own: dict[str, list[str]] = {}
        for node in nodes:
            if not self.streams[node].is_channel:
                own.setdefault(self._partition_text(node), []).append(self._quoted_name(node))
        for per, names in own.items():
            yield f"the node's own client has given its last {' and '.join(names)}{per}"
        yield from (
            self._end_condition_text(node) for node in nodes if self.streams[node].is_channel
        )

    def _quoted_name(self, node: str) -> str:
        return f"`{self.system.nodes[node].collection.name}`"

    def _partition_text(self, node: str) -> str:
        per = ", ".join(column.name for column in self.partition_columns(node))
        return f" for the {per}" if per else ""

    def _end_condition_text(self, node: str) -> str:
        sealed = self.streams[node]
        if sealed.stream.is_cycle:
            return f"no {self._quoted_name(node)} is under way or left to send at any node"
        roles = list(dict.fromkeys(rule_node.role for rule_node in sealed.stream.senders))
        who = " and ".join(
            f"the {self.role_size(role)} nodes of {role}"
            if self.role_size(role) > 1
            else f"{role}-0"
            for role in roles
        )
        has = "have sent their" if self.producer_count(node) > 1 else "has sent its"
        return f"{who} {has} last {self._quoted_name(node)}{self._partition_text(node)}"

    def end_of_stream_inputs(self, streams: Iterable[str]) -> list[str]:
        """Return the inputs that clients use to end these streams."""
        inputs: dict[str, None] = {}
        for node in streams:
            for end in self.streams[node].stream.ends:
                if end.inputs:
                    signal = self.splice.signals[end.role]
                    program = role_of(self.splice.deployed, end.role).program
                    declared = next(
                        collection
                        for collection in program.collections
                        if collection.name == signal
                    )
                    columns = ", ".join(column.name for column in declared.columns)
                    inputs[f"{end.role}:{signal}({columns})"] = None
        return list(inputs)
