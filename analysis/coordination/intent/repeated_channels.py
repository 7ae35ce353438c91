"""Which channels need not keep their rows, because timers or standing rules repeat them."""

from collections.abc import Set

from bloomish.analysis.coordination.facts.channel_rules import (
    is_order_visible,
    is_sent_for_ever,
    is_sent_until_acknowledged,
)
from bloomish.analysis.coordination.facts.effect_properties import (
    counts,
    grows,
    is_spent,
)
from bloomish.analysis.coordination.facts.effects import Effect, Effects
from bloomish.analysis.coordination.facts.repeated_rows import (
    is_each_copy_needed,
    may_lose,
    may_lose_in_turn,
    stops_by_itself,
)
from bloomish.analysis.coordination.plan.ledger import DropRule


class RepeatedChannels:
    """The plain and the lossy channels.  Those in `kept` keep their rows in any case."""

    def __init__(self, effects: Effects, kept: Set[str], stated: Set[str]) -> None:
        self._effects = effects
        self.channels = [
            id
            for id, node in effects.nodes.items()
            if node.kind == "channel" and effects.producers[id] and effects.receivers[id]
        ]
        """The channels on which the user's rules send, and which some role reads."""
        undecided = [
            id
            for id in self.channels
            if not (effects.nodes[id].collection.durable or id in stated)
            if not effects.is_of_a_protocol(id)
        ]
        # A row that a fact has put on a channel is sent only once, like a token in a ring.
        free = [id for id in undecided if id not in kept and id not in effects.system.facts]
        self.plain = self._proved(free)
        while overtaking := [id for id in self.plain if self._may_overtake_a_kept_row(id)]:
            self.plain = self._proved([id for id in self.plain if id not in overtaking])
        self.stated = {id for id in self.channels if id in stated and id not in kept}
        self.asked = self._worth_asking([id for id in free if id not in self.plain])
        """The channels that are lossy until the author has said whether they may be."""
        self.doubts = [
            send
            for id in undecided
            if id not in self.all
            for send in effects.producers[id]
            if not send.events and self._may_need_its_copies(send)
        ]
        """The standing rules for which it matters whether a row is sent once or again and again."""

    @property
    def all(self) -> set[str]:
        return {*self.plain, *self.stated, *self.asked}

    def repeats(self, send: Effect) -> bool:
        """Return whether a later row may make up for each row of a rule."""
        effects = self._effects
        return (
            send.head.id in self.all
            or self._may_lose(send)
            or may_lose_in_turn(effects, send, self.all)
        )

    def _proved(self, candidates: list[str]) -> dict[str, DropRule]:
        for_ever = {*candidates}
        while stopping := {
            id for id in for_ever if not is_sent_for_ever(self._effects, id, for_ever)
        }:
            for_ever -= stopping
        plain: dict[str, DropRule] = {id: "for ever" for id in candidates if id in for_ever}
        for id in candidates:
            answers = "" if id in plain else is_sent_until_acknowledged(self._effects, id)
            if answers in candidates:
                plain[id] = plain[answers] = "until acknowledged"
        return plain

    def _may_overtake_a_kept_row(self, channel: str) -> bool:
        effects = self._effects
        roles = {send.unit.role for send in effects.producers[channel]}
        receivers = {arrival.role for arrival in effects.receivers[channel]}
        return any(
            is_order_visible(effects, channel, other)
            for other in self.channels
            if other not in self.plain
            if any(send.unit.role in roles for send in effects.producers[other])
            if any(arrival.role in receivers for arrival in effects.receivers[other])
        )

    def _worth_asking(self, candidates: list[str]) -> set[str]:
        effects = self._effects
        lossy = {*candidates}
        while needed := {
            id
            for id in lossy
            for send in effects.producers[id]
            if not self._may_lose(send)
            if not may_lose_in_turn(effects, send, {*lossy, *self.plain, *self.stated})
        }:
            lossy -= needed
        return lossy

    def _may_lose(self, send: Effect) -> bool:
        """Return whether a rule's rows may be lost.

        FIFO sends each row of a standing rule once.  That needs no question if once is enough.
        """
        effects = self._effects
        if send.events or send.head.lattices:
            return may_lose(effects, send) or (not send.events and self._needs_repeating(send))
        return self._needs_repeating(send)

    def _needs_repeating(self, send: Effect) -> bool:
        return self._may_need_its_copies(send) and not is_each_copy_needed(self._effects, send)

    def _may_need_its_copies(self, send: Effect) -> bool:
        """Return whether a receiver may count a standing row, ignore it at first, or forget it."""
        effects = self._effects
        if stops_by_itself(effects, send):
            return False
        for arrival in effects.reached_by(send.head.id):
            for effect in arrival.effects:
                is_conditional = any(
                    not (grows(effects, table) and is_spent(arrival, effect))
                    for table in effect.reads
                )
                writers = effects.producers[effect.head.id] if effect.is_write else ()
                is_forgotten = not all(
                    one.adds or one.events == {arrival.id} for one in writers
                ) or (effect.is_write and not effect.head.collection.durable)
                if (
                    is_conditional
                    or is_forgotten
                    or (effect.is_write and counts(effects, arrival, effect))
                ):
                    return True
        return False
