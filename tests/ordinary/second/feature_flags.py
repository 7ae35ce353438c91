"""Feature flags. Three stores number each change and push it to the caches at the edge.

A cache overwrites its value, and counts the changes that it has seen.

Expected (model-labelled): one log at the stores, which speak with one voice; a queue at each edge.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, function, input, notin
from bloomish import output, roster, scratch, table, variables

flag, n, percent, req, to, user, v = variables("flag n percent req to user v")


@function
def bucket(user: str) -> int:
    return sum(user.encode()) % 100


class Wire(Program):
    change = channel(to=Address, req=int, flag=str, percent=int)
    push = channel(to=Address, flag=str, percent=int)


class Store(Wire):
    edges = roster("edge")
    flags = table(flag=Key(str), version=int, percent=int)
    history = table(flag=str, version=int, req=int)
    step = scratch(req=int, flag=str, version=int, percent=int)

    step(req, flag, v + 1, percent) <= Wire.change(_, req, flag, percent) & flags(flag, v, _)
    step(req, flag, 1, percent) <= Wire.change(_, req, flag, percent) & notin(flags(flag, _, _))
    flags(flag, v, percent) <+- step(_, flag, v, percent)
    history(flag, v, req) <+ step(req, flag, v, _)
    Wire.push(to, flag, percent) <~ step(_, flag, _, percent) & edges(to)
    assume("copies", flags)


class Edge(Wire):
    cached = table(flag=Key(str), percent=int)
    updates = table(one=Key(int), n=int)
    visit = input(user=str)
    enabled = output(user=str, flag=str)

    updates <= [(1, 0)]
    cached(flag, percent) <+- Wire.push(_, flag, percent)
    updates(1, n + 1) <+- Wire.push(_, _, _) & updates(1, n)
    enabled(user, flag) <= visit(user) & cached(flag, percent) & (bucket(user) < percent)
    assume("varies", cached, updates)


class Admin(Wire):
    stores = roster("store")
    roll_out = input(req=int, flag=str, percent=int)

    Wire.change(to, req, flag, percent) <~ roll_out(req, flag, percent) & stores(to)


cluster = Cluster(store=Store * 3, edge=Edge * 2, admin=Admin * 2)
ORDERS = {"store": "log", "edge": "queue"}


def play(run):
    asked = {r: (f"flag{r % 3}", r * 35 % 100) for r in range(18)}
    for r, row in asked.items():
        run.insert(f"admin-{r % 2}", "roll_out", (r, *row))
        run.insert(f"edge-{r % 2}", "visit", (f"user{r}",)) if r % 6 == 0 else run.go(0.01)
    run.quiet()
    history = sorted(run.rows("store-0", "history"))
    assert [row[:2] for row in history] == [(f"flag{f}", k) for f in range(3) for k in range(1, 7)]
    last = {name: asked[r][1] for name, _version, r in history}
    for s in range(3):
        assert sorted(run.rows(f"store-{s}", "history")) == history
        assert sorted(run.rows(f"store-{s}", "flags")) == [(f, 6, p) for f, p in last.items()]
    for e in range(2):
        assert dict(run.rows(f"edge-{e}", "cached")) == last
        assert run.rows(f"edge-{e}", "updates") == [(1, 18)]
