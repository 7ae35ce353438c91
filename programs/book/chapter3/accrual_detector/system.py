"""A detector that says how strange a silence is, and leaves the decision to the application.

Sources: Hayashibara et al., "The phi Accrual Failure Detector" (SRDS 2004); Lakshman, Malik,
"Cassandra" (LADIS 2009), for the exponential distribution.
"""

from bloomish import (
    Address, Cluster, Key, Min, Program, _, channel, const, ghost, input, invariant, max_, now,
    output, periodic, protocol, roster, scratch, table, variables,
)

app, busy, first, last, level, limit, n, node, number = variables(
    "app busy first last level limit n node number"
)

WINDOW = 10
"""The number of recent intervals between pulses that the detector averages."""


class Pulse(Program):
    protocol(by="time: silence is a hint, for whoever can live with a mistake")
    pulse = channel(to=Address, number=int)


class Heart(Pulse):
    """Beats ten times a second, or less often if it is busy."""

    watchers = roster("watcher")
    beat = periodic(0.1)
    work = input(every=int)
    load = table(one=Key(int), every=int)

    load <= [(1, 1)]
    load(1, max_(busy)) <+- work(busy) & (busy > 0)
    Pulse.pulse(node, n) <~ beat(n) & load(1, busy) & (n % busy == 0) & watchers(node)


class Watcher(Pulse):
    look = periodic(0.05)
    past = const(number=int)
    arrivals = table(number=Key(int), time=Min(float))
    latest = scratch(number=int)
    phi = scratch(level=float)
    limits = const(app=str, level=float)
    suspects = table(app=str)
    dead = output(app=str)

    limits <= [("load balancer", 1.5), ("replace the disk", 8.0)]

    # The watcher begins as if the heart had just beaten on time.  It numbers the arrivals itself.
    past <= [(number,) for number in range(WINDOW + 1)]
    arrivals(0 - n, now() - n * 0.1) <= past(n)
    arrivals(n + 1, now()) <+ Pulse.pulse(_, _) & latest(n)
    latest(max_(n)) <= arrivals(n, _)

    # Given the recent intervals between pulses, a silence this long has probability 10 ** -phi.
    phi((now() - last) * WINDOW / (last - first) * 0.434) <= (
        latest(n) & arrivals(n, last) & arrivals(n - WINDOW, first)
    )
    suspects(app) <+ look(_) & phi(level) & limits(app, limit) & (level > limit)
    suspects(app) <- look(_) & phi(level) & limits(app, limit) & (level <= limit)
    dead(app) <= suspects(app)

    # The claim: a silence of the usual length alarms nobody.
    false_alarm = invariant(app=str)
    ghost(false_alarm)

    false_alarm(app) <= (
        look(_) & phi(level) & limits(app, limit) & (level > limit)
        & latest(n) & arrivals(n, last) & arrivals(n - WINDOW, first)
        & (now() - last <= (last - first) / WINDOW)
    )


cluster = Cluster(heart=Heart, watcher=Watcher).as_written()
