"""What makes a node vote no on its part of a transaction, besides a tick that fails.

The author writes that down: with `refuse` rules, or with `assume("decides", ...)`.  The rules do
not show whether any other effect with a condition is the purpose of a message.  A debit that finds
too little money must abort its transfer, but a customer who is enrolled already must not abort her
order.  So the plan asks.  Until the author answers, the first such effect decides.
"""

from collections.abc import Sequence

from bloomish.analysis.coordination.facts.effect_conditions import one_always_happens
from bloomish.analysis.coordination.facts.effects import Effect
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.dependency_graph_queries import AnalysisGraph


def effects_of_arrival(system: AnalysisGraph, role: str, id: str) -> tuple[MessageEffects, str]:
    """Return the effects of an arrival, with the name that its role has for it."""
    program = system.program(role)
    names = (collection.name for collection in program.collections)
    name = next(name for name in names if system.collection_id(role, name) == id)
    return MessageEffects(program, frozenset({name})), name


class Votes:
    """The votes of a deployment.  `parts` has the role and the arrival of each part."""

    def __init__(self, guarantees: ChannelGuarantees, parts: Sequence[tuple[str, str]]) -> None:
        self._effects = guarantees.effects
        self._system = guarantees.system
        self._stated = guarantees.stated
        self.unanswered = {part: found for part in parts if (found := self._unanswered(*part))}
        """For some parts: the effects that may be missing, and about which no line speaks."""
        asked = ((role, effects[0].head.id) for (role, _), effects in self.unanswered.items())
        self._deciding = self._stated.deciding.union(asked)

    def effects_of(self, role: str, id: str) -> list[Effect]:
        """Return what a row writes, shows and sends unless it is refused.  Writes come first."""
        if (arrival := self._effects.arrivals.get((role, id))) is None:
            return []
        effects, name = effects_of_arrival(self._system, role, id)
        rules = effects.effect_rules_of(name)
        own = (effect for effect in arrival.effects if effect.unit.rule in rules)
        return sorted(own, key=lambda effect: (not effect.is_write, effect.is_send))

    def decides(self, role: str, id: str) -> bool:
        """Return whether a part that may change a collection must do so, for a role to vote yes."""
        return (role, id) in self._deciding

    def deciding(self, role: str, id: str) -> list[Effect]:
        """Return the effects of which a node must try whether one happens, before it votes yes."""
        named = [one for one in self.effects_of(role, id) if self.decides(role, one.head.id)]
        return [] if not named or self._one_happens(role, id, named) else named

    def _unanswered(self, role: str, id: str) -> list[Effect]:
        by_row: dict[object, list[Effect]] = {}
        for effect in self.effects_of(role, id):
            if (role, effect.head.id) in self._stated.deciding:
                return []
            if (role, effect.head.id) not in self._stated.optional:
                key = effect.key if effect.is_write and effect.head.keys else ()
                by_row.setdefault((effect.head.id, key), []).append(effect)
        return [same[0] for same in by_row.values() if not self._one_happens(role, id, same)]

    def _one_happens(self, role: str, id: str, some: Sequence[Effect]) -> bool:
        """Return whether each row is refused, or has one of some effects."""
        effects, name = effects_of_arrival(self._system, role, id)
        refusals = [
            effect
            for rule in effects.refuse_rules_of(name)
            for unit in self._system.units_of_rule(role, rule.name)
            for effect in self._effects.effects_of(unit)
        ]
        # An author who has listed the refusals does not mind a deletion of a row that is absent.
        return one_always_happens(self._effects, (*refusals, *some), finds_rows=bool(refusals))
