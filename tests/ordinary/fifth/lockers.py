"""Replicated desks rent out gym lockers, and a relay carries each change to wall displays.

Expected (model-labelled): one log at the desks. The displays overwrite their rows, so they need
a queue that follows the log's order through the relay. The relay stores nothing.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, input, notin, roster, table, variables,
)

d, k, m, o = variables("d k m o")


class Wire(Program):
    rent = channel(to=Address, locker=int, member=str)
    leave = channel(to=Address, locker=int, member=str)
    changed = channel(to=Address, locker=int, member=str)
    show = channel(to=Address, locker=int, member=str)


class Kiosk(Wire):
    desks = roster("desk")
    want = input(locker=int, member=str)
    done = input(locker=int, member=str)

    Wire.rent(d, k, m) <~ want(k, m) & desks(d)
    Wire.leave(d, k, m) <~ done(k, m) & desks(d)


class Desk(Wire):
    relays = roster("relay")
    tenant = table(locker=Key(int), member=str, durable=True)
    assume("copies", tenant)

    tenant(k, m) <+ Wire.rent(_, k, m) & notin(tenant(k, _))
    tenant(k, m) <- Wire.leave(_, k, m) & tenant(k, m)
    Wire.changed(o, k, m) <~ Wire.rent(_, k, m) & notin(tenant(k, _)) & relays(o)
    Wire.changed(o, k, "") <~ Wire.leave(_, k, m) & tenant(k, m) & relays(o)


class Relay(Wire):
    displays = roster("display")

    Wire.show(d, k, m) <~ Wire.changed(_, k, m) & displays(d)


class Display(Wire):
    shown = table(locker=Key(int), member=str, durable=True)
    assume("varies", shown)

    shown(k, m) <+- Wire.show(_, k, m)


cluster = Cluster(kiosk=Kiosk * 2, desk=Desk * 3, relay=Relay, display=Display * 2)
ORDERS = {"desk": "log", "display": "queue"}


def play(run):
    run.insert("kiosk-0", "want", (1, "ada"), (2, "cy"))
    run.insert("kiosk-1", "want", (1, "bo"))
    run.go(2)
    run.insert("kiosk-0", "done", (1, "ada"))
    run.insert("kiosk-1", "want", (1, "di"))
    run.quiet()
    truth = dict(run.rows("desk-0", "tenant"))
    assert truth[2] == "cy"
    for node in ("desk-1", "desk-2"):
        assert dict(run.rows(node, "tenant")) == truth
    for node in ("display-0", "display-1"):
        assert {k: m for k, m in run.rows(node, "shown") if m} == truth
