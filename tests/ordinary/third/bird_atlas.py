"""Field stations gossip which birds were seen where, the largest flocks, and retracted sightings.

Expected (model-labelled): no order anywhere. All state only grows and a timer repeats it; the
atlas is a live view of sightings without retractions, which ends the same at all stations.
"""
from bloomish import Address, Cluster, Key, Max, Program, _, channel, here, input, notin
from bloomish import output, periodic, roster, table, variables

bird, n, peer, site = variables("bird n peer site")


class Station(Program):
    peers = roster("station")
    beat = periodic(1.0)
    spot = input(site=str, bird=str, flock=int)
    retract = input(site=str, bird=str)
    tell = channel(to=Address, site=str, bird=str, flock=Max(int))
    untell = channel(to=Address, site=str, bird=str)
    seen = table(site=Key(str), bird=Key(str), flock=Max(int), durable=True)
    wrong = table(site=str, bird=str, durable=True)
    atlas = output(site=str, bird=str)

    seen(site, bird, n) <= spot(site, bird, n)
    wrong(site, bird) <= retract(site, bird)
    tell(peer, site, bird, n) <~ beat(_) & seen(site, bird, n) & peers(peer) & (peer != here)
    untell(peer, site, bird) <~ beat(_) & wrong(site, bird) & peers(peer) & (peer != here)
    seen(site, bird, n) <= tell(_, site, bird, n)
    wrong(site, bird) <= untell(_, site, bird)
    atlas(site, bird) <= seen(site, bird, _) & notin(wrong(site, bird))


cluster = Cluster(station=Station * 3)
ORDERS = {}


def play(run):
    run.insert("station-0", "spot", ("marsh", "heron", 2), ("marsh", "dodo", 1))
    run.insert("station-1", "spot", ("marsh", "heron", 7))
    run.insert("station-2", "retract", ("marsh", "dodo"))
    run.quiet()
    run.go(3)
    for node in run.nodes:
        assert sorted(run.rows(node, "seen")) == [("marsh", "dodo", 1), ("marsh", "heron", 7)]
        assert run.rows(node, "atlas") == [("marsh", "heron")]
