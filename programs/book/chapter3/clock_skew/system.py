"""The last write wins, by a clock that never falls behind what it has seen.

Source: Kulkarni et al., "Logical Physical Clocks" (OPODIS 2014).
"""

from bloomish import (
    Address, Cluster, Key, LWWRegister, Max, Program, _, channel, converged, field, ghost, here,
    input, invariant, max_, notin, now, output, roster, scratch, table, variables,
)

key, node, seen, time, value, version = variables("key node seen time value version")


class Replica(Program):
    replicas = roster("replica")
    put = input(key=str, value=str)
    copy = channel(to=Address, key=str, version=LWWRegister(str))
    store = table(key=Key(str), version=LWWRegister(str))
    stamp = scratch(key=Key(str), time=Max(float))
    current = output(key=str, value=str)
    converged(store)

    # A new version is stamped with the time of the clock, or just after the version it replaces.
    stamp(key, now()) <= put(key, _)
    stamp(key, field(seen.stamp(), 0, float) + 0.000001) <= put(key, _) & store(key, seen)
    store(key, ((time, here), value)) <+ put(key, value) & stamp(key, time)

    copy(node, key, version) <~ store(key, version) & replicas(node)
    store(key, version) <= copy(_, key, version)
    current(key, version.value()) <= store(key, version)

    # The claim: a write replaces the version that its writer has seen.
    replaced = table(key=str, time=float)
    write_lost = invariant(key=str)
    ghost(replaced, write_lost)

    replaced(key, field(seen.stamp(), 0, float)) <+ put(key, _) & store(key, seen)
    write_lost(key) <= (
        replaced(key, time) & store(key, seen) & (field(seen.stamp(), 0, float) <= time)
    )

    # So its writer reads it in the next tick, unless another version arrives just then.
    wrote = scratch(key=str, value=str)
    ghost(wrote)

    wrote(key, max_(value)) <+ put(key, value)
    write_lost(key) <= wrote(key, value) & notin(current(key, value)) & notin(copy(_, key, _))


cluster = Cluster(replica=Replica * 2).as_written()
