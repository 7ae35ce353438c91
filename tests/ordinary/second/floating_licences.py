"""Floating licences. Three servers lease each seat to one workstation, which sends heartbeats.

A sweep frees a seat after eight seconds without a heartbeat. Each server also notes for itself
which workstations have pinged it.

Expected (model-labelled): one log at the servers, with agreed time; the pings stay outside it.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, here, input, notin, now
from bloomish import periodic, roster, scratch, table, variables

seat, to, until, who = variables("seat to until who")


class Wire(Program):
    acquire = channel(to=Address, who=Address, seat=str)
    heartbeat = channel(to=Address, who=Address, seat=str)
    granted = channel(to=Address, seat=str)
    ping = channel(to=Address, who=Address)


class Server(Wire):
    sweep = periodic(1.0)
    leases = table(seat=Key(str), who=Address, until=float)
    pinged = table(who=Address)
    won = scratch(who=Address, seat=str)

    won(who, seat) <= Wire.acquire(_, who, seat) & notin(leases(seat, _, _))
    leases(seat, who, now() + 8.0) <+ won(who, seat)
    Wire.granted(who, seat) <~ won(who, seat)
    leases(seat, who, now() + 8.0) <+- Wire.heartbeat(_, who, seat) & leases(seat, who, _)
    leases(seat, who, until) <- sweep(_) & leases(seat, who, until) & (until < now())
    pinged(who) <= Wire.ping(_, who)
    assume("copies", leases)


class Workstation(Wire):
    servers = roster("server")
    beat = periodic(2.0)
    start = input(seat=str)
    close = input(seat=str)
    probe = input(server=Address)
    running = table(seat=str)
    ever = table(seat=str)

    Wire.acquire(to, here, seat) <~ start(seat) & servers(to)
    running(seat) <= Wire.granted(_, seat)
    ever(seat) <= Wire.granted(_, seat)
    running(seat) <- close(seat)
    Wire.heartbeat(to, here, seat) <~ beat(_) & running(seat) & servers(to)
    Wire.ping(to, here) <~ probe(to)
    assume("lossy", Wire.heartbeat)


cluster = Cluster(server=Server * 3, workstation=Workstation * 3)
ORDERS = {"server": "log"}


def play(run):
    seats = [(f"cad{k}",) for k in range(4)]
    for w in range(3):
        run.insert(f"workstation-{w}", "start", *seats)
        run.insert(f"workstation-{w}", "probe", (f"server-{w}",))
    run.go(30)
    for w in range(3):
        run.insert(f"workstation-{w}", "close", *seats)
    run.go(15)
    run.quiet()
    assert {row for w in range(3) for row in run.rows(f"workstation-{w}", "ever")} == set(seats)
    stations = [f"workstation-{w}" for w in range(3)]
    alive = {(row[0], w) for w in stations for row in run.rows(w, "running")}
    for k in range(3):
        assert {row[:2] for row in run.rows(f"server-{k}", "leases")} <= alive
        assert run.rows(f"server-{k}", "pinged") == [(f"workstation-{k}",)]
