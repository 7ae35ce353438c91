"""Replicated controllers lend washing machines for five seconds, and a biller counts the washes.

Expected (model-labelled): one log with an agreed time at the controllers, which also expires the
holds. The biller increments a counter, so it needs a queue and must hear each start once.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, input, notin, now, periodic, roster,
    scratch, table, variables,
)

b, c, e, m, n, u = variables("b c e m n u")


class Wire(Program):
    hold = channel(to=Address, machine=int, user=str)
    started = channel(to=Address, machine=int, user=str)


class Phone(Wire):
    controllers = roster("controller")
    tap = input(machine=int, user=str)

    Wire.hold(c, m, u) <~ tap(m, u) & controllers(c)


class Controller(Wire):
    billers = roster("biller")
    sweep = periodic(1.0)
    busy = table(machine=Key(int), user=str, until=float, durable=True)
    assume("copies", busy)
    won = scratch(machine=int, user=str)

    won(m, u) <= Wire.hold(_, m, u) & notin(busy(m, _, _))
    busy(m, u, now() + 5.0) <+ won(m, u)
    busy(m, u, e) <- sweep(_) & busy(m, u, e) & (e < now())
    Wire.started(b, m, u) <~ won(m, u) & billers(b)


class Biller(Wire):
    washes = table(machine=Key(int), count=int, durable=True)

    washes(m, 1) <+ Wire.started(_, m, _) & notin(washes(m, _))
    washes(m, n + 1) <+- Wire.started(_, m, _) & washes(m, n)


cluster = Cluster(phone=Phone * 2, controller=Controller * 3, biller=Biller)
ORDERS = {"controller": "log", "biller": "queue"}


def play(run):
    run.insert("phone-0", "tap", (1, "ada"), (2, "ada"))
    run.insert("phone-1", "tap", (1, "bo"))
    run.quiet()
    run.go(10)
    before = dict(run.rows("biller-0", "washes"))
    assert before[2] == 1 and before[1] in (1, 2)
    run.insert("phone-1", "tap", (2, "bo"))
    run.go(10)
    run.quiet()
    assert dict(run.rows("biller-0", "washes"))[2] == 2
    for i in range(3):
        assert run.rows(f"controller-{i}", "busy") == []
