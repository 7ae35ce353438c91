"""Three doors share one list of valid badges. Each door also counts its own visitors.

Expected (model-labelled): one log at the doors, for grants and revocations. A swipe goes to one
door, and must take its turn among them there. Consoles: nothing.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, input, notin, roster, table, variables,
)

badge, n, to, visit = variables("badge n to visit")


class Wire(Program):
    allow = channel(to=Address, badge=str, fifo=True)
    forbid = channel(to=Address, badge=str, fifo=True)
    swiped = channel(to=Address, visit=int, badge=str, fifo=True)


class Console(Wire):
    doors = roster("door")
    grant = input(badge=str)
    revoke = input(badge=str)
    swipe = input(door=Address, visit=int, badge=str)

    Wire.allow(to, badge) <~ grant(badge) & doors(to)
    Wire.forbid(to, badge) <~ revoke(badge) & doors(to)
    Wire.swiped(to, visit, badge) <~ swipe(to, visit, badge)


class Door(Wire):
    valid = table(badge=str, durable=True)
    visitors = table(one=Key(int), count=int, durable=True)
    visits = table(visit=int, opened=bool, durable=True)
    assume("copies", valid)

    visitors <= [(1, 0)]
    valid(badge) <+ Wire.allow(_, badge)
    valid(badge) <- Wire.forbid(_, badge)
    visitors(1, n + 1) <+- Wire.swiped(_, _, badge) & valid(badge) & visitors(1, n)
    visits(visit, True) <+ Wire.swiped(_, visit, badge) & valid(badge)
    visits(visit, False) <+ Wire.swiped(_, visit, badge) & notin(valid(badge))


cluster = Cluster(console=Console * 2, door=Door * 3)
ORDERS = {"door": "log"}


def play(run):
    expected = {f"door-{d}": [] for d in range(3)}
    for i in range(10):
        # Each console manages one badge alone, and both fight over the guest badges.
        console, own, allowed = f"console-{i % 2}", f"staff {i % 2}", i // 2 % 2 == 0
        for name, row in (("grant" if allowed else "revoke", (own,)),
                          ("swipe", (f"door-{i % 3}", i, own)),
                          ("revoke" if i % 2 else "grant", (f"guest {i // 2}",))):
            run.insert(console, name, row)
            run.go(0.002)
        expected[f"door-{i % 3}"].append((i, allowed))
    run.quiet()
    valid = sorted(run.rows("door-0", "valid"))
    assert ("staff 0",) in valid and ("staff 1",) in valid
    for door, visits in expected.items():
        assert sorted(run.rows(door, "valid")) == valid, "copies are equal"
        assert sorted(run.rows(door, "visits")) == visits, "a swipe sees its console's changes"
        assert run.rows(door, "visitors") == [(1, sum(opened for i, opened in visits))]
