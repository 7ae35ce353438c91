"""A quorum store: each key is at three of five nodes.  Two of them confirm a write or a read.

Expected (model-labelled): no log; at most a queue at each node.
"""

from bloomish import Address, Cluster, Key, MVRegister, Program, SetUnion, VectorClock, _, assume
from bloomish import channel, each, here, index, input, notin, output, roster, scratch, size
from bloomish import table, variables

asker, clock, key, n, nodes, request, step, to, value, versions = variables(
    "asker clock key n nodes request step to value versions"
)
Versions = MVRegister(str)


class Node(Program):
    peers = roster("node")
    ring = scratch(place=Key(int), node=Address)
    put = input(request=str, key=str, value=str, context=VectorClock)
    get = input(request=str, key=str)
    stored, got = output(request=str), output(request=str, versions=Versions)

    keep = channel(to=Address, asker=Address, request=str, key=str, versions=Versions)
    kept = channel(to=Address, keeper=Address, request=str)
    look = channel(to=Address, asker=Address, request=str, key=str)
    seen = channel(to=Address, keeper=Address, request=str, versions=Versions)

    data = table(key=Key(str), versions=Versions, durable=True)
    writes = table(one=Key(int), n=int, durable=True)
    confirmed = table(request=Key(str), nodes=SetUnion(Address))
    gathered = table(request=Key(str), nodes=SetUnion(Address), versions=Versions)
    closed = table(request=str)
    assume("varies", data)

    writes <= [(0, 1)]
    ring(index(to), to) <= peers(to)

    writes(0, n + 1) <+- put(_, _, _, _) & writes(0, n)
    keep(to, here, request, key, (clock | {here: n}, value)) <~ (
        put(request, key, value, clock) & writes(0, n) & each(step, (0, 1, 2))
        & ring((size(key) + step) % 5, to)
    )
    data(key, versions) <= keep(_, _, _, key, versions)
    kept(asker, here, request) <~ keep(_, asker, request, _, _)
    confirmed(request, {to}) <= kept(_, to, request)
    stored(request) <= (
        kept(_, _, request) & confirmed(request, nodes) & (size(nodes) >= 2)
        & notin(closed(request))
    )

    look(to, here, request, key) <~ (
        get(request, key) & each(step, (0, 1, 2)) & ring((size(key) + step) % 5, to)
    )
    seen(asker, here, request, versions) <~ look(_, asker, request, key) & data(key, versions)
    seen(asker, here, request, frozenset()) <~ look(_, asker, request, key) & notin(data(key, _))
    gathered(request, {to}, versions) <= seen(_, to, request, versions)
    got(request, versions) <= (
        seen(_, _, request, _) & gathered(request, nodes, versions) & (size(nodes) >= 2)
        & notin(closed(request))
    )
    closed(request) <+ stored(request)
    closed(request) <+ got(request, _)


cluster = Cluster(node=Node * 5)
ORDERS = {"node": "queue"}
VICTIMS = ("node-2", "node-3", "node-4")


def play(run):
    keys = ["k" * number for number in range(1, 11)]
    for name in keys:
        run.insert("node-0", "put", (f"put {name}", name, name.upper(), {}))
        run.go(0.05)
    run.quiet()
    for name in keys:
        run.insert("node-1", "get", (name, name))
    run.quiet()
    acknowledged = {row[0].split()[1] for row in run.outputs("node-0", "stored")}
    answers = {name: held for name, held in run.outputs("node-1", "got") if name in acknowledged}
    assert answers
    for name, held in answers.items():
        assert [version[1] for version in held] == [name.upper()]
