"""Three stores add up points.  Caches fill on a miss, and forget a player who has scored.

Expected (model-labelled): a log at the stores, which speak with one voice; a queue at each cache.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, here, input, notin, output
from bloomish import roster, scratch, table, variables

asker, more, n, player, request, to = variables("asker more n player request to")


class Wire(Program):
    gain = channel(to=Address, request=str, player=str, points=int)
    load = channel(to=Address, asker=Address, request=str, player=str)
    loaded = channel(to=Address, request=str, player=str, total=int)
    stale = channel(to=Address, player=str)


class Store(Wire):
    caches = roster("cache")
    scores = table(player=Key(str), total=int, durable=True)
    found = scratch(asker=Address, request=str, player=str, total=int)
    assume("copies", scores)

    scores(player, more) <+ Wire.gain(_, _, player, more) & notin(scores(player, _))
    scores(player, n + more) <+- Wire.gain(_, _, player, more) & scores(player, n)
    Wire.stale(to, player) <~ Wire.gain(_, _, player, _) & caches(to)
    found(asker, request, player, n) <= Wire.load(_, asker, request, player) & scores(player, n)
    Wire.loaded(asker, request, player, n) <~ found(asker, request, player, n)


class Cache(Wire):
    stores = roster("store")
    score, lookup = input(request=str, player=str, points=int), input(request=str, player=str)
    cached = table(player=Key(str), total=int)
    total = output(request=str, total=int)
    assume("varies", cached)

    Wire.gain(to, request, player, more) <~ score(request, player, more) & stores(to)
    Wire.load(to, here, request, player) <~ (
        lookup(request, player) & notin(cached(player, _)) & stores(to)
    )
    cached(player, n) <+- Wire.loaded(_, _, player, n)
    cached(player, n) <- Wire.stale(_, player) & cached(player, n)
    total(request, n) <= Wire.loaded(_, request, _, n)
    total(request, n) <= lookup(request, player) & cached(player, n)


cluster = Cluster(store=Store * 3, cache=Cache * 2)
ORDERS = {"store": "log", "cache": "queue"}
VICTIMS = ("store-0", "store-1", "store-2")


def play(run):
    for number in range(12):
        run.insert(f"cache-{number % 2}", "score", (f"s{number}", "xyz"[number % 3], number))
        run.insert(f"cache-{number // 2 % 2}", "lookup", (f"l{number}", "xyz"[number % 3]))
        run.go(0.05)
    run.quiet()
    run.insert("cache-0", "lookup", ("last", "x"))
    run.quiet()
    totals = {("x", 18), ("y", 22), ("z", 26)}
    assert all(set(run.rows(f"store-{k}", "scores")) == totals for k in range(3))
    assert {("x", 18)} <= {*run.rows("cache-0", "cached"), *run.rows("cache-1", "cached")} <= totals
