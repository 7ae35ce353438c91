"""Drones gossip about their batteries. Each counts its reports, and the others keep the newest.

Expected (model-labelled): a queue at each drone. The gossip needs no FIFO channel, because the next
report makes up for a lost one.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, notin, periodic, roster, table,
    variables,
)

charge, drone, known, number, peer = variables("charge drone known number peer")


class Drone(Program):
    peers = roster("drone")
    measure = input(charge=int)
    report = periodic(0.5)
    gossip = channel(to=Address, drone=Address, number=int, charge=int)
    battery = table(one=Key(int), charge=int)
    swarm = table(drone=Key(Address), number=int, charge=int)
    assume("varies", swarm)

    battery(0, charge) <+- measure(charge)
    swarm(here, number, charge) <+- report(number) & battery(0, charge)
    gossip(peer, drone, number, charge) <~ (
        report(_) & swarm(drone, number, charge) & peers(peer) & (peer != here) & (peer != drone)
    )
    swarm(drone, number, charge) <+ gossip(_, drone, number, charge) & notin(swarm(drone, _, _))
    swarm(drone, number, charge) <+- (
        gossip(_, drone, number, charge) & swarm(drone, known, _) & (number > known)
    )
    assume("unordered", gossip)
    assume("lossy", gossip)


cluster = Cluster(drone=Drone * 3)
ORDERS = {"drone": "queue"}


def play(run):
    for charge in (90, 60, 30):
        for place, drone in enumerate(run.nodes):
            run.insert(drone, "measure", (charge + place,))
        run.go(0.7)
    run.quiet()
    for drone in run.nodes:
        charges = {peer: charge for peer, _, charge in run.rows(drone, "swarm")}
        assert charges == {"drone-0": 30, "drone-1": 31, "drone-2": 32}
