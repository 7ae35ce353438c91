"""Maps in which the latest write to a key wins, and nobody waits.

A write carries the time at its replica. Clocks differ, so a write to a known value also gets a
later time than that value. Of two writes that do not know of each other, one is lost. A deleted
key is forgotten when all members know of that: see `forgetting.py`.

Sources: Johnson, Thomas, "The Maintenance of Duplicate Databases" (RFC 677, 1975); Kulkarni et al.,
"Logical Physical Clocks" (OPODIS 2014), for clocks that never fall behind what they have seen.
"""

from bloomish import (
    Address, Any, Cluster, Key, Max, Program, SetUnion, _, assume, count, each, field, here, input,
    now, output, roster, scratch, table, use, variables,
)
from bloomish.programs.state.forgetting import Shared

key, keys, latest, map, request, time, value = variables("key keys latest map request time value")
grave, node = variables("grave node")

STEP = 1e-6
"""The least number of seconds by which a write is later than the value that it replaces."""


class Latest(Program):
    replicas = roster("replica")
    shared = use(
        Shared, key={"map": str, "name": Any}, value={"latest": Max((float, Address, Any))}
    )
    put = input(request=str, map=str, key=Any, value=Any)           # None deletes the key
    read = input(request=str, map=str, keys=Any)                    # () for all keys
    written = output(request=str)
    found = output(request=str, items=SetUnion((Any, Any)))
    item = output(map=str, key=Any, value=Any)
    size = output(map=str, keys=int)

    shared.times = scratch(map=Key(str), name=Key(Any), time=Max(float))
    done = scratch(request=str)
    asked = table(request=str, map=str, keys=Any)
    assume("forgets", asked)
    wanted = scratch(request=str, map=str, key=Any)

    shared.times(map, key, now()) <= put(_, map, key, _)
    shared.times(map, key, time + STEP) <= put(_, map, key, _) & shared.horizon(time)
    shared.times(map, key, field(latest, 0, float) + STEP) <= (
        put(_, map, key, _) & shared.rows(map, key, latest)
    )
    shared.rows(map, key, (time, here, value)) <+ (
        put(_, map, key, value) & shared.times(map, key, time)
    )
    shared.written(map, key, time) <= shared.times(map, key, time)
    done(request) <+ put(request, _, _, _)
    written(request) <= done(request)

    item(map, key, field(latest, 2, Any)) <= (
        shared.rows(map, key, latest) & (field(latest, 2, Any) != None)
    )
    size(map, count()) <= item(map, _, _)
    asked(request, map, keys) <= read(request, map, keys)
    asked(request, map, keys) <- asked(request, map, keys)  # a read is answered in this tick
    found(request, set()) <= asked(request, _, _)
    wanted(request, map, key) <= asked(request, map, keys) & each(key, keys)
    found(request, {(key, value)}) <= wanted(request, map, key) & item(map, key, value)
    found(request, {(key, value)}) <= asked(request, map, ()) & item(map, key, value)

    shared.replicas(node) <= replicas(node)
    shared.dead(map, key, time, (time, node)) <= (
        shared.rows(map, key, latest) & (field(latest, 2, Any) == None)
        & (time == field(latest, 0, float)) & (node == field(latest, 1, Address))
    )
    shared.told(map, key, time, node, (time + STEP, node)) <= (
        shared.tell(_, map, key, latest)
        & (time == field(latest, 0, float)) & (node == field(latest, 1, Address))
    )
    shared.rows(map, key, (field(grave, 0, float), field(grave, 1, Address), None)) <+ (
        shared.bury(map, key, grave)
    )


cluster = Cluster(replica=Latest * 3)
