"""In which values the rows of one message agree."""

from collections.abc import Iterable, Set

from bloomish import ir
from bloomish.analysis.coordination.facts.effects import Effect, Effects, key_places
from bloomish.analysis.dependency_graph_queries import SOURCES
from bloomish.ir.walk import variables_of
from bloomish.lattices.plain_value_methods import ENUMERATED


class MessageKeys:
    """Follows keys back to the sender.  The channels `whole` count as `fifo=True`."""

    def __init__(self, effects: Effects, whole: Set[str] = frozenset()) -> None:
        self._effects = effects
        self._whole = whole

    def may_write_a_key_twice(self, write: Effect) -> bool:
        """Return whether one message may give two values to one key of a table."""
        values = {name for at in write.head.plain_value_columns for name in _names(write.args[at])}
        return not values <= self.determined_variables(write, write.key)

    def determined_variables(
        self, effect: Effect, given: Iterable[ir.HeadArg], passed: Set[str] = frozenset()
    ) -> set[str]:
        """Return the variables that have one value within a message, for each value of `given`."""
        known = {arg.name for arg in given if isinstance(arg, ir.Var)}
        for literal in effect.body * len(effect.body):  # repeat: their order is arbitrary
            match literal:
                case ir.Atom(id, args) if not literal.negated:
                    places = {at for at, arg in enumerate(args) if variables_of(arg) <= known}
                    for at in self._determined_places(id, places, passed):
                        known |= variables_of(args[at])
                case ir.Each((position, item), ir.Method(name) as source) if name == ENUMERATED:
                    if {*variables_of(position), *variables_of(source)} <= known:
                        known |= variables_of(item) if isinstance(position, ir.Var) else set()
        return known

    def _determined_places(self, id: str, given: Set[int], passed: Set[str]) -> Set[int]:
        """Return the columns in which the rows of a tick agree, if they agree in those `given`."""
        node = self._effects.nodes[id]
        places = {*range(len(node.columns))}
        if node.kind == "channel":
            given = {0, *given}
        is_one_row = node.kind in SOURCES and not (node.collection.fifo or id in self._whole)
        if is_one_row or id in passed or given >= {*key_places(node)}:
            return places
        if not (makers := self._makers(id)):
            return given
        for maker in makers:
            known = self.determined_variables(
                maker, (maker.args[at] for at in given), {*passed, id}
            )
            groups = {name for arg in maker.args for name in _names(arg)}
            places = {
                at
                for at in places
                if (groups if isinstance(maker.args[at], ir.Aggregate) else _names(maker.args[at]))
                <= known
            }
        return places | given

    def _makers(self, id: str) -> list[Effect]:
        """Return the rules of a channel, or the only rule of a view that aggregates events."""
        effects = self._effects
        if effects.nodes[id].kind == "channel":
            return effects.producers[id]
        match effects.system.producers[id]:
            case [unit] if unit.aggregates and effects.is_view(id) and effects.events_below(id):
                return [*effects.effects_of(unit)]
        return []


def _names(arg: ir.HeadArg) -> set[str]:
    """Return the variables of a column that is no aggregate."""
    return set() if isinstance(arg, ir.Aggregate) else {*variables_of(arg)}
