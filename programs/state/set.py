"""Observed-remove sets: a removal cancels only the additions that its replica has seen.

Each replica numbers its additions of an item in ascending order, with the time in microseconds if
that is high enough. A replica that removes the item notes the numbers that it has seen. If somebody
adds the item at the same time, their number is greater, and the item stays. A removed item is
forgotten when all members know of that: see `forgetting.py`.

Source: Bieniusa et al., "An Optimized Conflict-free Replicated Set" (2012), which keeps one number
for each item and replica, instead of one tag for each addition.
"""

from bloomish import (
    Address, Any, Cluster, Max, Program, SetUnion, _, assume, field, greatest, input, now, output,
    roster, scratch, table, use, variables,
)
from bloomish.programs.state.forgetting import Shared
from bloomish.programs.state.shared import Disk

added, item, name, owner, removed, request = variables("added item name owner removed request")
grave, node, number, stamp = variables("grave node number stamp")


class Set(Program):
    replicas = roster("replica")
    shared = use(
        Shared, Disk, key={"name": str, "item": Any, "by": (Address, float)},
        value={"added": Max(int), "removed": Max(int)},
    )
    add = input(request=str, name=str, item=Any)
    remove = input(request=str, name=str, item=Any)
    read = input(request=str, name=str)
    changed = output(request=str)
    items = output(request=str, items=SetUnion(Any))
    member = output(name=str, item=Any)

    shared.numbers = scratch(name=str, item=Any, number=Max(int))
    done = scratch(request=str)
    asked = table(request=str, name=str)
    assume("forgets", asked)

    shared.numbers(name, item, round(greatest(now() * 1e6, stamp)) + 1) <= (
        add(_, name, item) & shared.horizon(stamp)
    )
    shared.numbers(name, item, added + 1) <= (
        add(_, name, item) & shared.me(owner) & shared.rows(name, item, owner, added, _)
    )
    shared.rows(name, item, owner, number, 0) <+ (
        shared.numbers(name, item, number) & shared.me(owner)
    )
    shared.rows(name, item, owner, 0, added) <+ (
        remove(_, name, item) & shared.rows(name, item, owner, added, removed) & (added > removed)
    )
    shared.written(name, item, owner, number * 1.0) <= (
        shared.numbers(name, item, number) & shared.me(owner)
    )
    done(request) <+ add(request, _, _)
    done(request) <+ remove(request, _, _)
    changed(request) <= done(request)

    member(name, item) <= shared.rows(name, item, _, added, removed) & (added > removed)
    asked(request, name) <= read(request, name)
    asked(request, name) <- asked(request, name)            # a read is answered in this tick
    items(request, set()) <= asked(request, _)
    items(request, {item}) <= asked(request, name) & member(name, item)

    shared.replicas(node) <= replicas(node)
    shared.dead(name, item, owner, removed * 1.0, (removed,)) <= (
        shared.rows(name, item, owner, added, removed) & (added <= removed)
    )
    shared.told(name, item, owner, added * 1.0, field(owner, 0, Address), (added,)) <= (
        shared.tell(_, name, item, owner, added, _)
    )
    shared.rows(name, item, owner, field(grave, 0, int), field(grave, 0, int)) <+ (
        shared.bury(name, item, owner, grave)
    )


cluster = Cluster(replica=Set * 3)
