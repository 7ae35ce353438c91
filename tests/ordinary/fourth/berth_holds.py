"""Three harbour offices hold a berth for the first ship that asks, until a timer ends the hold.

Expected (model-labelled): one log at the offices, with an agreed time for the expiry. Agents only
show the replies and need nothing.
"""

from bloomish import Address, Cluster, Key, Program, _, channel, here, input, notin, now, output
from bloomish import periodic, roster, table, variables
from bloomish import assume

to, agent, berth, ship, until = variables("to agent berth ship until")


class Wire(Program):
    hold = channel(to=Address, agent=Address, berth=str, ship=str)
    confirm = channel(to=Address, berth=str, ship=str)
    answer = channel(to=Address, ship=str, held=bool)


class Agent(Wire):
    offices = roster("office")
    want = input(berth=str, ship=str)
    arrive = input(berth=str, ship=str)
    told = output(ship=str, held=bool)

    Wire.hold(to, here, berth, ship) <~ want(berth, ship) & offices(to)
    Wire.confirm(to, berth, ship) <~ arrive(berth, ship) & offices(to)
    told(ship, until) <= Wire.answer(_, ship, until)


class Office(Wire):
    sweep = periodic(1.0)
    holds = table(berth=Key(str), ship=str, until=float, durable=True)
    moored = table(berth=str, ship=str, durable=True)
    assume("copies", holds, moored)

    holds(berth, ship, now() + 300.0) <+ Wire.hold(_, _, berth, ship) & notin(holds(berth, _, _))
    Wire.answer(agent, ship, True) <~ Wire.hold(_, agent, berth, ship) & notin(holds(berth, _, _))
    Wire.answer(agent, ship, False) <~ Wire.hold(_, agent, berth, ship) & holds(berth, _, _)
    moored(berth, ship) <+ Wire.confirm(_, berth, ship) & holds(berth, ship, _)
    holds(berth) <- sweep(_) & holds(berth, _, until) & (until < now()) & notin(moored(berth, _))


cluster = Cluster(agent=Agent * 2, office=Office * 3)
ORDERS = {"office": "log"}


def play(run):
    run.insert("agent-0", "want", ("b1", "Ada"), ("b2", "Cy"))
    run.insert("agent-1", "want", ("b1", "Bo"))
    run.quiet()
    first = sorted(run.rows("office-0", "holds"))
    assert [row[0] for row in first] == ["b1", "b2"], first
    assert all(sorted(run.rows(f"office-{i}", "holds")) == first for i in range(3))
    run.insert("agent-0", "arrive", ("b2", "Cy"))
    run.quiet()
    run.jump(400)
    run.quiet()
    for i in range(3):
        assert [row[:2] for row in run.rows(f"office-{i}", "holds")] == [("b2", "Cy")]
