"""Maps whose keys change together, or not at all.

A change names the values that it expects, and the new values. `None` stands for "no value". If one
key has another value than expected, the whole change is refused.

A change may give its keys a time to live. Any later change of a key replaces that.

Source: Herlihy, Wing, "Linearizability" (TOPLAS 1990).
"""

from bloomish import (
    Any, Cluster, Key, Program, Service, SetUnion, _, count, each, field, notin, now, operation,
    query, scratch, table, timer, variables,
)
from bloomish.programs.state.clock import rounded_up
from bloomish.programs.state.replication import replicate

deadline, key, keys, map, old, pair, pairs, ttl, value = variables(
    "deadline key keys map old pair pairs ttl value"
)

Items = SetUnion((Any, Any))
"""Keys with their values."""
KEY, VALUE = field(pair, 0, Any), field(pair, 1, Any)


class Maps(Service):
    items = table(map=Key(str), key=Key(Any), value=Any)
    expiring = table(map=Key(str), key=Key(Any), deadline=float)
    change = operation(map=str, expected=Items, changes=Items)
    change_for = operation(map=str, ttl=float, expected=Items, changes=Items)
    sweep = timer(deadline=float)
    read = query(map=str, keys=Any).returns(items=Items)                # () for all keys
    item = query(map=str).returns(key=Any, value=Any)
    size = query(map=str).returns(keys=int)

    expects = scratch(map=str, key=Any, value=Any)
    other = scratch(key=Any)                                            # has another value
    written = scratch(map=str, key=Any, value=Any)
    wanted = scratch(map=str, key=Any)

    expects(map, KEY, VALUE) <= change(map, pairs, _) & each(pair, pairs)
    expects(map, KEY, VALUE) <= change_for(map, _, pairs, _) & each(pair, pairs)
    other(key) <= expects(map, key, value) & items(map, key, old) & (old != value)
    other(key) <= expects(map, key, value) & notin(items(map, key, _)) & (value != None)
    change.refuse("not as expected") <= other(_)
    change_for.refuse("not as expected") <= other(_)

    written(map, KEY, VALUE) <= change(map, _, pairs) & each(pair, pairs)
    written(map, KEY, VALUE) <= change_for(map, _, _, pairs) & each(pair, pairs)
    items(map, key, value) <+- written(map, key, value) & (value != None)
    items(map, key, old) <- written(map, key, None) & items(map, key, old)

    expiring(map, key, deadline) <- written(map, key, _) & expiring(map, key, deadline)
    expiring(map, KEY, rounded_up(now() + ttl)) <+ (
        change_for(map, ttl, _, pairs) & each(pair, pairs)
    )
    sweep.due(deadline) <= expiring(_, _, deadline) & (deadline <= now())
    written(map, key, None) <= sweep(deadline) & expiring(map, key, deadline)

    wanted(map, key) <= read(map, keys) & each(key, keys)
    read.answer(set()) <= read(_, _)
    read.answer({(key, value)}) <= wanted(map, key) & items(map, key, value)
    read.answer({(key, value)}) <= read(map, ()) & items(map, key, value)
    item.answer(key, value) <= item(map) & items(map, key, value)
    size.answer(count()) <= size(map) & items(map, _, _)


class QuickMaps(Maps):
    """Adds an operation that writes one key. It needs no sets, which are slow in a log.

    It is not in `Maps`, where it would bypass the refusals that a user adds to `change`.
    """

    put_item = operation(map=str, key=Any, value=Any)

    Maps.written(map, key, value) <= put_item(map, key, value)


class Map(Program):
    maps = replicate(QuickMaps, mark=Maps.change("", set(), set()))
    changed = maps.ok(Maps.change, Maps.change_for, QuickMaps.put_item)
    refused = maps.refused(Maps.change, Maps.change_for)
    found = maps.answer(Maps.read)
    item = maps.watch(Maps.item)
    size = maps.watch(Maps.size)


cluster = Cluster(replica=Map * 3)
