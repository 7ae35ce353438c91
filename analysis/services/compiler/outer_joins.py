"""Finds the `answer` rules that split the matches of one body among them, as a left join does.

    members.answer(name, at) <= users(id, name) & last_run(id, at)
    members.answer(name, None) <= users(id, name) & notin(runs(user=id))

Either rule may match few users, and would then pass many to fill a page of its own.  But together
they have a row for each user.  So one scan of `users` finds the names of the page for both.
An `or_zero` has this shape, too.  Two such pairs can form a further pair.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import permutations, product, takewhile
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.multi_column_sort import SortKey
from bloomish.analysis.services.compiler.program_builder import WILD
from bloomish.analysis.services.compiler.sort_order import Order
from bloomish.analysis.services.compiler.view_keys import (
    has_row_for_each_match,
    is_within,
    without_absence,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.service_structure import Written
from bloomish.ir.walk import aggregate_kinds, atoms_of, variables_of


class Family(NamedTuple):
    """Some `answer` rules, and a rule whose matches have the same values of the sort keys."""

    members: tuple[ir.Rule, ...]
    whole: ir.Rule
    keys: Sequence[SortKey]
    """The sort keys of `whole`."""
    order: Order

    def places(self) -> list[int]:
        """Return the position of each sort key in the answer."""
        return [self.order[len(key.earlier)][0] for key in self.keys]


def merged_families(
    service: Written, views: ViewProperties, operation: ir.Operation, families: Sequence[Family]
) -> list[Family]:
    """Merge each two families that are the halves of an outer join, as often as possible."""
    own = service.operation_rules(operation.name)
    views = views.with_only(*(rule for rule in own if rule.op == "<="))

    def may_merge(family: Family) -> bool:
        read = (atom.collection for rule in family.members for atom in atoms_of(rule))
        # Only a query may skip the failure of a scratch.
        is_safe = operation.kind == "query" or all(
            map(views.view_never_fails, filter(views.rules, read))
        )
        return is_safe and (
            bool(family.members[1:] or aggregate_kinds(family.whole))
            or has_row_for_each_match(service, views, family.whole)
        )

    found = [*families]
    while True:
        pairs = permutations(filter(may_merge, found) if found[1:] else (), 2)
        merges = ((pair, both) for pair in pairs for both in _merges(service, views, *pair))
        if (merge := next(merges, None)) is None:
            return found
        (main, default), both = merge
        found = [both if other is main else other for other in found if other is not default]


def _merges(
    service: Written, views: ViewProperties, main: Family, default: Family
) -> Iterator[Family]:
    """Yield the family of both halves for each number of sort keys that they share, most first."""
    pairs = zip(main.places(), default.places(), strict=False)
    for size in range(len([*takewhile(lambda pair: pair[0] == pair[1], pairs)]), 0, -1):
        keys = default.keys[:size]
        places = [place for place, _ in default.order[: len(keys[-1].earlier) + 1]]
        whole = without_absence(service, views, main.whole, default.whole, places)
        if whole and is_within(service, views, main.whole, whole, places):
            yield Family((*main.members, *default.members), whole, keys, main.order)


def rules_within_window(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    family: Family,
    window: str,
) -> Iterator[ir.Rule]:
    """Yield the members of a family, each for only those sort keys that `window` has.

    Do the same for a scratch of the call, if it only serves the `notin` of an outer join.
    """
    own = service.operation_rules(operation.name)
    read = Counter(atom.collection for rule in (*own, family.whole) for atom in atoms_of(rule))
    makers = [rule for rule in own if rule.op == "<=" and not aggregate_kinds(rule)]

    def narrowed(rule: ir.Rule, values: Iterable[ir.HeadArg]) -> ir.Rule:
        args = tuple(value if isinstance(value, ir.Var) else WILD for value in values)
        atom = ir.Atom(window, args)
        return replace(rule, body=(atom, *rule.body)) if variables_of(atom) else rule

    def copied(maker: ir.Rule, absent: ir.Atom, key: ir.HeadArg) -> ir.HeadArg:
        """Return the value of `maker` that `absent` compares with a key, unless it is converted."""
        places = (place for place, asked in enumerate(absent.args) if asked == key)
        return next((maker.args[at] for at in places if views.stores_unchanged(maker, at)), WILD)

    for rule in family.members:
        keys = [rule.args[place] for place in family.places()]
        yield narrowed(rule, keys)
        for absent, maker in product(atoms_of(rule), makers):
            if absent.negated and absent.collection == maker.head and read[maker.head] == 1:
                yield narrowed(maker, (copied(maker, absent, key) for key in keys))
