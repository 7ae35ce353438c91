"""Maps whose keys change together, or not at all. They behave like maps on a single machine.

A change names the values that it expects, and the new values. `None` stands for "no value". If one
key has another value than expected, the whole change is refused.

Every replica keeps a copy and applies every change to it. Two replicas that do this in different
orders end with different values. So `bloomish check` flags the answers, and `--coordinate` gives
all replicas one order.

A change may give its keys a time to live. Any later change of a key replaces that.

Reads cost little, because those that wait together share one place in that order.

Sources: Herlihy, Wing, "Linearizability" (TOPLAS 1990); Schneider, "Implementing Fault-Tolerant
Services Using the State Machine Approach" (Computing Surveys 1990).
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, SetUnion, _, channel, count, each, field, here, input,
    notin, now, output, roster, scratch, table, use, variables,
)
from bloomish.programs.state.barrier import Barrier
from bloomish.programs.state.clock import Clock, rounded_up

changes, expected, key, keys, map, node, old, pair, request, tag, value = variables(
    "changes expected key keys map node old pair request tag value"
)
deadline, time, ttl = variables("deadline time ttl")

Items = SetUnion((Any, Any))
"""Keys with their values."""
NEVER = 0.0


class Map(Program):
    replicas = roster("replica")
    reads = use(Barrier)
    clock: Any = use(Clock)
    change = input(request=str, map=str, expected=Items, changes=Items)
    change_for = input(request=str, map=str, ttl=float, expected=Items, changes=Items)
    read = input(request=str, map=str, keys=Any)                        # () for all keys
    changed = output(request=str)
    refused = output(request=str)
    found = output(request=str, items=Items)
    item = output(map=str, key=Any, value=Any)
    size = output(map=str, keys=int)

    # --- changes

    apply = channel(to=Address, node=Address, request=str, map=str, expected=Items, changes=Items)
    apply_until = channel(
        to=Address, node=Address, request=str, map=str, time=float, expected=Items, changes=Items
    )
    clock.dated = scratch(request=str, map=str, time=float, expected=Items, changes=Items)
    items = table(map=Key(str), key=Key(Any), value=Any)
    command = scratch(node=Address, request=str, map=str, time=float, expected=Items, changes=Items)
    other = scratch(request=str)            # changes that expect something else
    new = scratch(map=str, key=Any, value=Any, time=float)

    apply(node, here, request, map, expected, changes) <~ (
        change(request, map, expected, changes) & replicas(node)
    )
    clock.dated(request, map, now() + ttl, expected, changes) <= (
        change_for(request, map, ttl, expected, changes)
    )
    apply_until(node, here, request, map, time, expected, changes) <~ (
        clock.dated(request, map, time, expected, changes) & replicas(node)
    )
    command(node, request, map, NEVER, expected, changes) <= (
        apply(_, node, request, map, expected, changes)
    )
    command(node, request, map, time, expected, changes) <= (
        apply_until(_, node, request, map, time, expected, changes)
    )
    other(request) <= (
        command(_, request, map, _, expected, _) & each(pair, expected)
        & items(map, field(pair, 0, Any), value) & (value != field(pair, 1, Any))
    )
    other(request) <= (
        command(_, request, map, _, expected, _) & each(pair, expected)
        & notin(items(map, field(pair, 0, Any), _)) & (field(pair, 1, Any) != None)
    )
    new(map, field(pair, 0, Any), field(pair, 1, Any), time) <= (
        command(_, request, map, time, _, changes) & each(pair, changes) & notin(other(request))
    )
    items(map, key, value) <+- new(map, key, value, _) & (value != None)
    items(map, key, old) <- new(map, key, None, _) & items(map, key, old)
    changed(request) <= command(here, request, _, _, _, _) & notin(other(request))
    refused(request) <= command(here, request, _, _, _, _) & other(request)
    item(map, key, value) <= items(map, key, value)
    size(map, count()) <= items(map, _, _)

    # --- keys that expire

    sweep = channel(to=Address, time=float)
    expiring = table(map=Key(str), key=Key(Any), deadline=float)
    deadlines = scratch(deadline=float)

    expiring(map, key, deadline) <- new(map, key, _, _) & expiring(map, key, deadline)
    expiring(map, key, rounded_up(time)) <+ new(map, key, _, time) & (time != NEVER)
    deadlines(deadline) <= expiring(_, _, deadline)
    clock.deadlines(deadline) <= deadlines(deadline)
    sweep(node, time) <~ clock.due(time) & replicas(node)
    new(map, key, None, NEVER) <= (
        sweep(_, time) & deadlines(deadline) & (deadline <= time) & expiring(map, key, deadline)
    )

    # --- reads: their mark is an empty change

    due = scratch(request=str, map=str, keys=Any)
    wanted = scratch(request=str, map=str, key=Any)

    reads.ask(request, (map, keys)) <= read(request, map, keys)
    apply(node, here, tag, "", set(), set()) <~ reads.sent(tag) & replicas(node)
    reads.back(tag) <= apply(_, here, tag, _, _, _)
    due(request, field(tag, 0, str), field(tag, 1, Any)) <= reads.ready(request, tag)
    found(request, set()) <= due(request, _, _)
    wanted(request, map, key) <= due(request, map, keys) & each(key, keys)
    found(request, {(key, value)}) <= wanted(request, map, key) & items(map, key, value)
    found(request, {(key, value)}) <= due(request, map, ()) & items(map, key, value)


cluster = Cluster(replica=Map * 3)
