"""If a reply of copies depends on a table that varies, its receiver gets the reply of one copy."""

from collections import defaultdict
from collections.abc import Iterator

from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import Sending, Tag, TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, ObservedMessage


class SoftReplies:
    """What each copy has sent for one cause, by rules that read a table that varies."""

    def __init__(self, run: TaggedRun) -> None:
        self._run = run
        self._replies: dict[Tag, list[set[ObservedMessage]]] = defaultdict(list)
        for step, tag in run.tags.items():
            varying = run.intent.tables(step.node.role, "varies")
            if varying and run.speaks_for_copies(step):
                rules = step.node.rules
                fired = (rule for one in step.messages for rule in rules.rules_fired_by(one.wire))
                wires = rules.wires_of(rule for rule in fired if rules.reads(rule) & varying)
                self._replies[tag].append({one for one in step.effect.sent if one.wire in wires})

    def is_replaced(self, sending: Sending) -> bool:
        """Return whether the receiver of a row has the whole reply of a copy that lacks the row."""
        message = sending.message
        replies = self._replies.get(sending.tag, ())
        return any(message in reply for reply in replies) and any(
            all(self._run.traffic[one].takes for one in reply if one.receiver == message.receiver)
            for reply in replies
            if message not in reply
        )

    def find_mixed(self) -> Iterator[Deviation]:
        """Yield the receivers that have taken rows which no single copy has sent."""
        for replies in self._replies.values():
            taken: dict[str, set[ObservedMessage]] = defaultdict(set)
            for message in set[ObservedMessage]().union(*replies):
                traffic = self._run.traffic[message]
                if traffic.takes and traffic.only_sending and not traffic.is_lossy:
                    taken[message.receiver].add(message)
            for receiver, rows in taken.items():
                if not any(rows <= reply for reply in replies):
                    listed = " and ".join(sorted(map(str, rows)))
                    text = f"it took {listed}, which are the replies of different copies"
                    yield Deviation("counted twice:", receiver, min(rows, key=str).wire, None, text)
