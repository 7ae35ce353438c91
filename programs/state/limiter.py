"""Rate limits: at most `limit` permits in any `seconds`, for all replicas together.

The permits of a key are numbered, and each one counts for `seconds`. A new permit is granted if the
permit `limit` places before it no longer counts. So a request costs the same for any limit. Unlike
with fixed windows, there is no boundary at which twice as many requests get through.

Replicas that hear of two requests in different orders would give the last permit to both. So
`bloomish check` flags the answers, and the plan gives all replicas one order.
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, _, assume, channel, greatest, here, input, notin, now,
    output, roster, scratch, table, use, variables,
)
from bloomish.programs.state.clock import Clock, rounded_up

deadline, end, key, limit, node, number, request, seconds, time = variables(
    "deadline end key limit node number request seconds time"
)


class Limiter(Program):
    replicas = roster("replica")
    clock: Any = use(Clock)
    take = input(request=str, key=Any, limit=int, seconds=float)
    allowed = output(request=str)
    denied = output(request=str, seconds=float)     # how long until the next permit

    want = channel(
        to=Address, node=Address, request=str, key=Any, limit=int, seconds=float, time=float
    )
    clock.dated = scratch(request=str, key=Any, limit=int, seconds=float, time=float)
    permits = table(key=Key(Any), number=Key(int), end=float, deadline=float)
    last = table(key=Key(Any), number=int, end=float)
    assume("copies", permits, last)
    assume("apart", want)                           # each row is one request
    assume("forgets", want)                         # a crash ends the callers, too
    full = scratch(request=str, seconds=float)
    given = scratch(key=Any, number=int, end=float)

    clock.dated(request, key, limit, seconds, now()) <= take(request, key, limit, seconds)
    want(node, here, request, key, limit, seconds, time) <~ (
        clock.dated(request, key, limit, seconds, time) & replicas(node)
    )
    full(request, end - time) <= (
        want(_, _, request, key, limit, _, time) & last(key, number, _)
        & permits(key, number + 1 - limit, end, _) & (end > time)
    )
    given(key, 1, time + seconds) <= want(_, _, _, key, _, seconds, time) & notin(last(key, _, _))
    given(key, number + 1, greatest(end, time + seconds)) <= (
        want(_, _, request, key, _, seconds, time) & last(key, number, end)
        & notin(full(request, _))
    )
    last(key, number, end) <+- given(key, number, end)
    permits(key, number, end, rounded_up(end)) <+ given(key, number, end)
    allowed(request) <= want(_, here, request, _, _, _, _) & notin(full(request, _))
    denied(request, seconds) <= want(_, here, request, _, _, _, _) & full(request, seconds)

    # --- forget the permits that no longer count. A key is forgotten with its last permit

    sweep = channel(to=Address, time=float)
    assume("forgets", sweep)                        # the deadline stays due
    deadlines = scratch(deadline=float)
    over = scratch(key=Any, number=int, end=float, deadline=float)

    deadlines(deadline) <= permits(_, _, _, deadline)
    clock.deadlines(deadline) <= deadlines(deadline)
    sweep(node, time) <~ clock.due(time) & replicas(node)
    over(key, number, end, deadline) <= (
        sweep(_, time) & deadlines(deadline) & (deadline <= time)
        & permits(key, number, end, deadline)
    )
    permits(key, number, end, deadline) <- over(key, number, end, deadline)
    last(key, number, end) <- over(key, number, end, _)


cluster = Cluster(replica=Limiter * 3)
