"""The families of programs.  Each function returns the text of a cluster, and how to check it."""

import random
from typing import NamedTuple

from tests.analysis.promises.stages import KEYED, PLAIN, chain

START = """\
from decimal import Decimal
from bloomish import *
from bloomish import _
from bloomish.programs.log.ordering import Outbox, Sequenced
from bloomish.programs.protocols.sealing import Keeper, Receiver, Sender

c, k, m, n, to, v = variables("c k m n to v")
"""


class Trial(NamedTuple):
    """A program.  With a `log`, it is coordinated first."""

    text: str
    log: str = ""
    shards: int = 1
    workloads: int = 3


def _class(header, *lines):
    return "\n".join((f"\nclass {header}:", *(f"    {line}" for line in lines if line))) + "\n"


def _cluster(*classes, roles):
    return "".join((START, *classes, f"\ncluster = Cluster({roles})\n"))


OWN = (f"mine = input({PLAIN})", f"own = table({PLAIN})", "own(k, v) <= mine(k, v)")


def coordinated(rng):
    """Let clients send to all replicas, or to some, and `coordinate` insert the rest."""
    wire = _class(
        "Wire(Program)", f"put = channel(to=Address, {PLAIN})", "drop = channel(to=Address, k=int)"
    )
    where = rng.choice(["", "", "", ' & (to != "server-1")'])
    client = _class(
        "Client(Wire)",
        'servers = roster("server")',
        f"want, unwant = input({PLAIN}), input(k=int)",
        "Wire.put(to, k, v) <~ want(k, v) & servers(to)",
        f"Wire.drop(to, k) <~ unwant(k) & servers(to){where}",
    )
    stages = chain(rng, "Wire.put(_, k, v)", "Wire.drop(_, k)", "own")
    own = OWN if any("own" in line.replace("shown", "") for line in stages) else ()
    roles = f"server=Server * {rng.choice((2, 3))}, client=Client"
    text = _cluster(wire, client, _class("Server(Wire)", *own, *stages), roles=roles)
    return Trial(text, rng.choice(("paxos", "sequencer", "sequencer")), rng.choice((1, 1, 2)))


AT_REPLICAS = (
    "busy(True) <+ every(7, _)",
    "busy(True) <+ put(_, _)",
    "busy(True) <+ past(_, 1)",
    "busy(True) <= past(_, 1)",
    "busy(True) <= own(_, 1)",
    'busy(True) <= past(_, _) & (here == "server-1")',
    "touched(c, (field(c, 1, int),)) <= $log.entering(_, c)",
    "touched(c, (c,)) <= $log.entering(_, c)",
    'log <= [(2, (("nobody", 0, ("put", 0, 7)),))]',
)
AT_SENDERS = (
    'filled("server-1", 1, ((here, 9, ("put", k, v + 5)),)) <~ want(k, v)',
    'submission("server-0", "nobody", k * 3 + v, 0, ("put", k, v + 5)) <~ want(k, v)',
    'arriving(False, ("put", k, v + 5)) <= want(k, v)',
)
"""What a program may say about a log beside its commands: when to wait, or what it must not say."""


def logs(rng):
    """Embed one log or two, which may wait, share ticks, or get rows that are no commands."""
    paths = rng.choice((["order"], ["order"], *[["order_1", "order_2"]] * 2, ["left", "right"]))
    name, by = rng.choice(("shard_of", "shard_of", "home_of")), rng.choice("kkv")
    function = f"\n@function\ndef {name}(key: int) -> int:\n    return key % 2\n"
    client = [f"want, unwant = input({PLAIN}), input(k=int)"]
    server = [f"put, drop = scratch({PLAIN}), scratch(k=int)"]
    for number, path in enumerate(paths):
        test = f" & ({name}($x) == {number})" * (len(paths) > 1)
        client += [
            f"{path} = use(Outbox, replica='server')",
            f'{path}.submit(("put", k, v)) <= want(k, v){test.replace("$x", by)}',
            f'{path}.submit(("drop", k)) <= unwant(k){test.replace("$x", "k")}',
        ]
        labelled = f"{path}.deliver(_, c) & (field(c, 0, str) =="
        server += [
            f"{path} = use(Sequenced, replica='server')",
            f'put(field(c, 1, int), field(c, 2, int)) <= {labelled} "put")',
            f'drop(field(c, 1, int)) <= {labelled} "drop")',
        ]
    server += (*OWN, *chain(rng, "put(k, v)", "drop(k)", "own"))
    server += ["homes = output(home=int)", f"homes({name}(k)) <= every(k, _)"]
    server += [f"past = table({PLAIN})", "past(k, v) <+ put(k, v)"]
    if rng.random() < 0.5:
        side, rule = rng.choice(
            [*((server, x) for x in AT_REPLICAS), *((client, x) for x in AT_SENDERS)]
        )
        side.append(f"{paths[-1]}.{rule.replace('$log', paths[-1])}")
    classes = function, _class("Client(Program)", *client), _class("Server(Program)", *server)
    return Trial(_cluster(*classes, roles="server=Server * 3, client=Client"))


def protocols(rng):
    """Put stages near a small protocol that keeps its promise.  They are no part of it."""
    tickets = _class(
        "Tickets(Program)",
        'protocol(by="one node numbers all requests")',
        "take, counter = input(who=int), table(k=Key(int), n=int)",
        "counter <= [(0, 0)]",
        "counter(0, n + 1) <+- counter(0, n) & take(_)",
    )
    inputs = (f"put, drop = input({PLAIN}), input(k=int)", *OWN)
    relation = rng.choice(("subclass", "sibling", "path", "beside", "module"))
    stages = chain(rng, "put(k, v)", "drop(k)", "own", "desk." * (relation == "path"))
    if relation == "subclass":
        server = _class("Server(Tickets)", *inputs, *stages)
    elif relation in ("path", "beside"):
        server = _class("Server(Program)", "desk = use(Tickets)", *inputs, *stages)
    else:
        server = _class("Stages(Program)", *inputs, *stages)
        bases = "Stages, Tickets" if relation == "sibling" else "Tickets"
        server += _class(f"Server({bases})", "pass" if relation == "sibling" else "s = use(Stages)")
    return Trial(_cluster(tickets, server, roles="server=Server"))


def seals(rng):
    """Hand rows and their end to a shipped seal: by inputs or by messages, early or late."""
    delay = rng.choice(("<=", "<=", "<=", "<+"))
    source = [
        f"cast, finish = input({PLAIN}), input(k=int)",
        rng.choice(('assume("ends", finish, key="k")',) * 3 + ("",)),
        f"row, end = {rng.choice(('scratch', 'table'))}({PLAIN}), scratch(k=int)",
        f"row({rng.choice(('k, v',) * 4 + ('v, k', '0, v'))}) {delay} cast(k, v)",
        f"end(k) {rng.choice(('<=', '<+'))} finish(k)",
    ]
    total = rng.choice(("count(v)", "sum_(field((v,), 0, int))", "max_(field((v,), 0, int))"))
    result = (f"result = output(k=Any, n=int, final={rng.choice((True, False))})",)
    route = rng.choice(("local", "messages", "manifests", "manifests"))
    if route == "manifests":
        client = _class(
            "Client(Program)",
            *source,
            'seal, servers = use(Sender), roster("server")',
            "seal.consumers(to) <= servers(to)",
            "seal.send(to, k, v) <= row(k, v) & servers(to)",
            "seal.ends(k) <= end(k)",
        )
        members = rng.choice(
            ("clients(to)",) * 2 + ("joined(to)", 'clients(to) & (to < "client-1")')
        )
        server = _class(
            "Server(Program)",
            'seal, clients = use(Receiver), roster("client")',
            "join, joined = input(client=Address), table(client=Address)",
            "joined(to) <= join(to)",
            f"seal.producers(to) <= {members}",
            rng.choice(("",) * 5 + ('seal.expected <= [("client-1", 0, 1), ("client-1", 1, 1)]',)),
            *result,
            f"result(k, {total}) <= seal.arrived(k, v) & seal.complete(k)",
        )
        return Trial(_cluster(client, server, roles="server=Server, client=Client * 2"))
    row, end = (
        ("row(k, v)", "end(k)") if route == "local" else ("Wire.vote(_, k, v)", "Wire.stop(_, k)")
    )
    keeping = (
        "keep = use(Keeper)",
        f"keep.give(k, v) <= {row}",
        f"keep.ends(k) <= {end}",
        *result,
        f"result(k, {total}) <= keep.kept(k, v) & keep.closed(k)",
    )
    if route == "local":
        return Trial(_cluster(_class("Server(Program)", *source, *keeping), roles="server=Server"))
    wire = _class(
        "Wire(Program)", f"vote, stop = channel(to=Address, {PLAIN}), channel(to=Address, k=int)"
    )
    client = _class(
        "Client(Wire)",
        *source,
        'servers = roster("server")',
        "Wire.vote(to, k, v) <~ row(k, v) & servers(to)",
        "Wire.stop(to, k) <~ end(k) & servers(to)",
    )
    server = _class("Server(Wire)", *keeping)
    return Trial(_cluster(wire, client, server, roles="server=Server, client=Client"))


FITTING = {
    "int": ("int", "float", "Decimal", "Any", "int | None"),
    "int | None": ("int | None", "Any"),
    "(int, int)": ("(int, int)", "(float, int)", "(int, float)", "(Decimal, int)", "list[float]"),
    "list[int]": ("list[int]", "list[float]", "list[Decimal]", "Any"),
    "Any": ("Any", "list[Decimal]", "list[float]", "list[Any]"),
}
"""The type of a value, and the types of the columns that take it."""


def conversions(rng):
    """Put a value into a column of another type: as a key, as the best one, or by a message."""
    value = rng.choice([*FITTING])
    column, lattice = rng.choice(FITTING[value]), rng.choice(("Max", "Min"))
    lines = [
        f"put, rows = input(k={value}, v=int), table(k={value}, v=int)",
        "rows(k, v) <= put(k, v)",
    ]
    source, size = rng.choice(("put(k, v)", "rows(k, v)")), 1
    use = rng.choice(("key", "best", "merge", "gossip"))
    if use == "key":
        lines += [
            f"tops, shown = scratch(k=Key({column}), v=int), output(v=int)",
            f"tops(k, {rng.choice(('max_(v)', 'count(v)'))}) <= rows(k, v)",
            "shown(v) <= tops(_, v)",
        ]
    elif use == "best":
        picked = rng.choice((f"{lattice.lower()}_(k)", "k"))
        lines += [
            f"best = table(one=Key(int), k={lattice}({column}))",
            f"best(0, {picked}) <= {source}",
        ]
    elif use == "merge":
        other, rising = rng.choice(("Max", "Min")), rng.choice(("m", "(m + 0)", "(m * 2)"))
        merged = rng.choice((f"c | {rising}", f"{rising} | c"))
        lines = [
            f"put, cap = input(n=int | None), const(k=Key(int), n={other}(int))",
            f"best, hit = table(k=Key(int), n={lattice}(int)), table(n=int)",
            f"cap <= [(0, {rng.choice((-5, 5))})]",
            "best(0, n) <= put(n)",
            f"hit(1) <= best(_, m) & cap(_, c) & (({merged}) {rng.choice(('> 3', '< -3'))})",
        ]
    else:
        size = 2
        lines += [
            f'peers, tell = roster("server"), channel(to=Address, k={value}, v=int)',
            "tell(to, k, v) <~ rows(k, v) & peers(to) & (to != here)",
            "rows(k, v) <= tell(_, k, v)",
            f"shown = output(k={column})",
            "shown(k) <= rows(k, _)",
        ]
    return Trial(
        _cluster(_class("Server(Program)", *lines), roles=f"server=Server * {size}"), workloads=20
    )


def floods(rng):
    """Give one input many rows that are in conflict, with each other or with facts."""
    lines = [
        f"flood, put, drop = input({PLAIN}), input({PLAIN}), input(k=int)",
        f"owners = table({KEYED})",
        rng.choice(("", "owners <= [(0, -1)]")),
        rng.choice(("owners(k, v) <= flood(k, v)", "owners(k, 1) <= flood(k, _)")),
        *OWN,
        *chain(rng, "put(k, v)", "drop(k)", "own"),
    ]
    return Trial(_cluster(_class("Server(Program)", *lines), roles="server=Server"))


FAMILIES = (coordinated, logs, protocols, seals, conversions, coordinated, logs, protocols, floods)


def trial(seed):
    """Return the name of a seed's family, and its program."""
    family = FAMILIES[seed % len(FAMILIES)]
    return family.__name__, family(random.Random(seed))
