"""Inputs that look like ordinary use: a few rows that set things up, then one request or two.

Two accounts are opened, and then two tellers each make a transfer.  Amounts are positive, each
request has an id of its own, and two requests agree in some columns, so that they compete.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, combinations, count, islice, permutations, zip_longest
from typing import NamedTuple

from bloomish import ir
from bloomish.runtime.simulation.world.rare_rule_inputs import count_thresholds
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.value_generation import (
    PlainValues,
    constants_of_type,
    numbered_values,
    unique_value,
)
from bloomish.runtime.simulation.world.workload import Insert, RowMaker, external_collections

CONSTANTS = 3
"""The most constants that are tried in one column."""
AMOUNT = 10
"""Amounts are multiples of this, so that a reader tells them from ids."""


class RequestTemplate(NamedTuple):
    """A row that is not made yet: its input, the number of each value, and which node gets it."""

    input: ScenarioInput
    values: tuple[int, ...]
    node: int = 0


class Scenario(NamedTuple):
    """Requests that come one after the other, and then one or two that are put to the test."""

    setup: tuple[RequestTemplate, ...]
    tested: tuple[RequestTemplate, ...]
    is_update: bool = False
    """Whether a tested request gives a new value to the key of an earlier one."""

    def inserts(self) -> list[Insert] | None:
        """Return the rows, or None if a column does not accept its value."""
        of_input: Counter[ScenarioInput] = Counter()
        inserts = []
        for number, request in enumerate((*self.setup, *self.tested), 1):
            of_input[request.input] += 1
            inserts.append(request.input.insert(request, number, of_input[request.input]))
        made = [insert for insert in inserts if insert is not None]
        return made if len({*made}) == len(inserts) else None


class ScenarioInput:
    """One input, or one channel from outside, at all nodes that have it."""

    def __init__(self, cluster: SimulatedCluster, makers: Sequence[RowMaker]) -> None:
        self._nodes = cluster.nodes
        self._makers = makers
        self._maker = makers[0]
        collection = self._maker.collection
        nouns = cluster.value_names
        self._columns = collection.columns
        self.is_at_one_node = len(makers) == 1
        places = [
            (self._maker.member.program, collection, position)
            for position in range(len(self._columns))
        ]
        self._amounts = {place[2] for place in places if nouns.is_summed_column(*place)}
        self._row_ids = {place[2] for place in places if nouns.is_row_id(*place)}
        self._groups = [nouns.group_key(*place) for place in places]
        fixed = {*self._maker.ids, *self._row_ids, *([0] if collection.kind == "channel" else [])}
        self._free = [column for column in range(len(places)) if column not in fixed]

    def request_variants(self) -> list[RequestTemplate]:
        """Return the plainest request, and those that have other constants of the rules."""
        first = tuple(
            self._groups[:position].count(group) for position, group in enumerate(self._groups)
        )
        known = {column: self._count_constants(column) for column in self._free}
        unknown = tuple(value + known.get(column, 0) for column, value in enumerate(first))
        others = (
            (*first[:column], value, *first[column + 1 :])
            for rank in range(CONSTANTS)
            for column in self._free
            if (value := known[column] - rank) > 0
        )
        return [
            RequestTemplate(self, values) for values in dict.fromkeys((first, unknown, *others))
        ]

    def conflicting_requests(self, request: RequestTemplate) -> list[RequestTemplate]:
        """Return requests at another node that agree with `request` in one column, or in more."""
        free = {*self._free}
        changes = (
            *(free - {position} for position in self._free),
            *({position} for position in self._free),
            set[int](),
        )
        return [
            *dict.fromkeys(
                self.vary_request(request, change)._replace(node=1) for change in changes
            )
        ]

    def vary_request(
        self, request: RequestTemplate, columns: Iterable[int] | None = None, by: int = 1
    ) -> RequestTemplate:
        """Return a request with other values in some columns, by default in all.

        A source and a target trade places.
        """
        values = [*request.values]
        varied_columns = self._free if columns is None else columns
        for column in varied_columns:
            is_paired = by == 1 and self._groups.count(self._groups[column]) > 1
            values[column] = values[column] ^ 1 if is_paired else values[column] + by
        return request._replace(values=tuple(values))

    def update_requests(self, request: RequestTemplate) -> list[RequestTemplate]:
        """Return the requests that give the key of `request` one other value."""
        return [self.vary_request(request, [column]) for column in self._free[1:]]

    def contending_requests(
        self, request: RequestTemplate, size: int
    ) -> Iterator[list[RequestTemplate]]:
        """For each column, yield `size` requests that agree only in it; then some that differ."""
        for shared in (*self._free, None):
            others = [column for column in self._free if column != shared]
            yield [self.vary_request(request, others, by) for by in range(size)]

    def insert(self, request: RequestTemplate, number: int, own_number: int) -> Insert | None:
        """Make the row of the `number`-th request, which is the `own_number`-th of this input."""
        maker = self._makers[request.node % len(self._makers)]
        # A row with little more than an id, such as `pay(id, amount)`, refers to another input.
        own_number = own_number if len(self._free) < 2 else number
        row = maker.make_row(
            unique_value(maker.nouns[column], own_number)
            if column in self._row_ids
            else self._value(column, value)
            for column, value in enumerate(request.values)
        )
        if row is None:
            return None
        return Insert(0, maker.member.node, maker.collection.name, (maker.with_id(row, number),))

    def _count_constants(self, column: int) -> int:
        """Count the constants that come before the made-up values of a column."""
        type_ = self._columns[column].type
        if not isinstance(type_, ir.Plain):
            return 0
        if type_.choices or type_.name == "bool":
            return (len(type_.choices) or 2) - 1
        return len(self._ordinary_constants(column, type_.name))

    def _ordinary_constants(self, column: int, type_: ir.PlainName) -> list[object]:
        """Return the constants that an ordinary request may have in a column."""
        group = self._maker.constants[column]
        least = 1 if column in self._amounts else 0
        known = constants_of_type(type_, group.named | group.values)
        if type_ == "str":
            return [value for value in known if value][:CONSTANTS]
        numbers = (value for value in known if isinstance(value, (int, float)) and value > least)
        return [*islice(numbers, CONSTANTS)]

    def _value(self, column: int, number: int) -> PlainValues:
        noun = self._maker.nouns[column]
        step = AMOUNT if column in self._amounts else 1

        def take(type_: ir.PlainName) -> object:
            if type_ not in ("str", "int", "float"):
                shift = type_ == "Address"  # the first node gets the request itself
                return numbered_values(self._nodes, (), number + shift, noun)(type_)
            known = self._ordinary_constants(column, type_)
            made = (f"{noun} {serial}" if type_ == "str" else serial * step for serial in count(1))
            value = next(
                islice(
                    chain(known, (candidate for candidate in made if candidate not in known)),
                    number,
                    None,
                )
            )
            return float(value) if type_ == "float" and isinstance(value, int) else value

        return take


def generate_scenarios(cluster: SimulatedCluster) -> Iterator[Scenario]:
    """Yield scenarios, the most ordinary ones first.  The inputs take turns."""
    makers: dict[tuple[str, str], list[RowMaker]] = {}
    for member, collection in external_collections(cluster):
        key = member.program.name, collection.name
        makers.setdefault(key, []).append(RowMaker(cluster, member, collection))
    inputs = [ScenarioInput(cluster, alike_makers) for alike_makers in makers.values()]
    limits = count_thresholds(member.program for member in cluster.members)
    kinds = [
        *(
            family
            for input_ in inputs
            for family in (
                _pair_scenarios(inputs, input_, input_),
                _single_request_scenarios(inputs, input_),
            )
        ),
        *(_pair_scenarios(inputs, *input_pair) for input_pair in combinations(inputs, 2)),
        _interleave(_update_scenarios(*input_pair) for input_pair in permutations(inputs, 2)),
        *(_capacity_limit_scenarios(inputs, input_, limits) for input_ in inputs if limits),
    ]
    return _interleave(kinds)


def _single_request_scenarios(
    inputs: Sequence[ScenarioInput], own: ScenarioInput
) -> Iterator[Scenario]:
    for setup in _setup_requests(inputs, [own]):
        yield from (Scenario(setup, (request,)) for request in own.request_variants())


def _pair_scenarios(
    inputs: Sequence[ScenarioInput], input_: ScenarioInput, other: ScenarioInput
) -> Iterator[Scenario]:
    def of(first: RequestTemplate, second: RequestTemplate) -> Iterator[Scenario]:
        rivals = other.conflicting_requests(second)
        for setup in _setup_requests(inputs, [input_, other]):
            ordered_rivals = rivals if input_ is other else rivals[::-1]
            for rival in ordered_rivals:
                yield Scenario(setup, (first, rival))
                if not other.is_at_one_node:
                    yield Scenario(setup, (first, rival._replace(node=0)))

    pairs = (
        (a, b)
        for m, a in enumerate(input_.request_variants())
        for b in other.request_variants()[m * (input_ is other) :]
    )
    plainest, *more = (of(*pair) for pair in pairs)
    return _interleave([plainest, _interleave(more)])


def _update_scenarios(writer: ScenarioInput, other: ScenarioInput) -> Iterator[Scenario]:
    """Yield scenarios in which a value is replaced while another request is under way."""
    old = writer.request_variants()[0]
    for new in writer.update_requests(old)[-1:]:
        yield Scenario((old,), (other.request_variants()[0], new), is_update=True)


def _capacity_limit_scenarios(
    inputs: Sequence[ScenarioInput], own: ScenarioInput, limits: Sequence[int]
) -> Iterator[Scenario]:
    """Yield scenarios in which there is room for only one of the last two requests."""
    for limit in limits:
        for *before, first, second in own.contending_requests(own.request_variants()[0], limit + 1):
            for setup in _setup_requests(inputs, [own])[:2]:
                yield Scenario((*setup, *before), (first, second._replace(node=1)))


def _setup_requests(
    inputs: Sequence[ScenarioInput], tested: Sequence[ScenarioInput]
) -> list[tuple[RequestTemplate, ...]]:
    """Return the rows that may have to come first.  Authors declare `open` before `transfer`."""
    earlier = inputs[: max(map(inputs.index, tested))]
    firsts = {input_: input_.request_variants()[0] for input_ in inputs}
    setups: list[tuple[RequestTemplate, ...]] = []
    for inputs_before in (earlier[:1], earlier):
        setups.append(
            tuple(
                row
                for input_ in inputs_before
                for row in (firsts[input_], input_.vary_request(firsts[input_]))
            )
        )
        setups.append(tuple(firsts[input_] for input_ in inputs_before))
    setups.insert(1, ())
    setups += ((firsts[input_],) for input_ in inputs)
    return [*dict.fromkeys(setups)]


def _interleave[T](lists: Iterable[Iterator[T]]) -> Iterator[T]:
    return (item for items in zip_longest(*lists) for item in items if item is not None)
