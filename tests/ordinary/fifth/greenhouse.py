"""A primary keeps greenhouse setpoints, which followers mirror and acknowledge by revision.

Expected (model-labelled): a queue at the primary, which numbers the changes, and a queue with
FIFO channels at each follower. No consensus: the primary orders all writes. Acks only merge.
"""
from bloomish import (
    Address, Cluster, Key, Max, Program, _, assume, channel, here, input, roster, table, variables,
)

b, f, n, p, t = variables("b f n p t")


class Wire(Program):
    change = channel(to=Address, bed=str, degrees=int)
    mirror = channel(to=Address, bed=str, degrees=int, revision=int)
    ack = channel(to=Address, follower=Address, revision=int)


class Gardener(Wire):
    primaries = roster("primary")
    turn = input(bed=str, degrees=int)

    Wire.change(p, b, t) <~ turn(b, t) & primaries(p)


class Primary(Wire):
    followers = roster("follower")
    last = table(one=Key(int), revision=int, durable=True)
    setpoint = table(bed=Key(str), degrees=int, durable=True)
    reached = table(follower=Key(Address), revision=Max(int), durable=True)

    last <= [(0, 0)]
    last(0, n + 1) <+- Wire.change(_, _, _) & last(0, n)
    setpoint(b, t) <+- Wire.change(_, b, t)
    Wire.mirror(f, b, t, n + 1) <~ Wire.change(_, b, t) & last(0, n) & followers(f)
    reached(f, n) <= Wire.ack(_, f, n)


class Follower(Wire):
    primaries = roster("primary")
    setpoint = table(bed=Key(str), degrees=int, durable=True)
    assume("varies", setpoint)

    setpoint(b, t) <+- Wire.mirror(_, b, t, _)
    Wire.ack(p, here, n) <~ Wire.mirror(_, _, _, n) & primaries(p)


cluster = Cluster(gardener=Gardener * 2, primary=Primary, follower=Follower * 2)
ORDERS = {"primary": "queue", "follower": "queue"}


def play(run):
    for degrees in (18, 19, 18):
        run.insert("gardener-0", "turn", ("basil", degrees))
        run.insert("gardener-1", "turn", ("chili", degrees + 5))
        run.go(0.3)
    run.quiet()
    for node in ("primary-0", "follower-0", "follower-1"):
        assert dict(run.rows(node, "setpoint")) == {"basil": 18, "chili": 23}
    assert dict(run.rows("primary-0", "reached")) == {"follower-0": 6, "follower-1": 6}
