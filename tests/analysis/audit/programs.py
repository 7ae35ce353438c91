"""Small clusters for the audit, in the notation of `tests/analysis/coordination/case_files.py`."""

from tests.analysis.coordination.case_files import Case


def cluster(text):
    return Case("", text, {}).cluster()


def adding(channel):
    return f"value <= [(0, 0)]; value(k, n + v) <+- {channel}(_, k, v) & value(k, n)"


def bank(more="pass", line='assume("together", a, b)', size=2):
    """Return a transfer: `a` is the debit, which may be refused, and `b` is the credit."""
    return f"""  server * {size}:
    assume("varies", value); assume("decides", value)
    value <= [(0, 10), (1, 0)]
    value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    {more}
  client:
    a(x, 0, v) <~ move(x, _, _, v)
    b(y, 1, v) <~ move(_, y, _, v)
    {line}
"""


def replicas(sending, taking):
    """Return three replicas of a register, which send rows to a worker."""
    return f"""  wire:
    signed = channel(to=Address, x=Address, k=int, v=int)
  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    {sending}
  worker:
    {taking}
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


def cache(store, relays=1):
    """Return a store whose writes reach a cache through a relay, or directly as `c`."""
    return f"""  store:
    value(k, v) <+- put(k, v)
    value(k, v) <- drop(k, _) & value(k, v)
    {store}
  relay * {relays}:
    b(x, k, v) <~ a(_, k, v) & caches(x)
  cache:
    value(k, v) <+- b(_, k, v)
    value(k, v) <- c(_, k, _) & value(k, v)
"""


def transaction(server):
    """Return a transaction whose part `b` may be refused.  `server` takes the part `a`."""
    return f"""  server:
    other <= [(0, 0)]; other(0, n + 1) <+- a(_, _, _) & other(0, n)
    {server}
  worker:
    value <= [(0, 10)]; value(k, n - v) <+- b(_, k, v) & value(k, n) & (n >= v)
    assume("decides", value)
  shop:
    value <= [(0, 10)]; value(k, n - v) <+- c(_, k, v) & value(k, n) & (n >= v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ put(k, v) & workers(x)
    assume("together", a, b)
"""


def giving_back(holding, more="pass"):
    """Return a transaction whose part `b` gives back what a row of `other` holds of `value`."""
    return f"""  server:
    value <= [(0, 8)]; other(k, v) <+ a(_, k, v) & {holding} & notin(other(k, _)); {more}
    view(k, v) <= b(_, k, _) & other(k, v)
    b.refuse("none") <= b(_, k, _) & notin(other(k, _))
    value(v, n + 1) <+- view(_, v) & value(v, n); other(k, v) <- view(k, v)
  worker:
    noted(k, v) <+ c(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x); c(x, k, v) <~ drop(k, v) & workers(x)
    assume("together", b, c)
"""


def passed_on(shop, condition=""):
    """Return a transaction whose part `a` passes a gateway, and reaches the shop as `c`."""
    return f"""  gateway:
    c(x, k, v) <~ a(_, k, v) & shops(x){condition}
  shop:
    {shop}
  worker:
    value <= [(0, 10)]; value(k, n - v) <+- b(_, k, v) & value(k, n) & (n >= v)
    assume("decides", value)
  client:
    a(x, k, v) <~ put(k, v) & gateways(x)
    b(x, k, v) <~ put(k, v) & workers(x)
    assume("together", a, b)
"""


def through_workers(choice):
    """Return a store whose writes pass the relay with the rank `choice`, and reach another."""
    return f"""  store:
    value(k, v) <+- put(k, v)
    {RANKS}; a(x, k, v) <~ put(k, v) & rank({choice}, x)
  relay * 3:
    {RANKS}; value(k, v) <+- c(_, k, v)
    c(x, k, v) <~ a(_, k, v) & rank(2, x)
"""


def final(rules):
    """Return a server with a final output.  A counter gives the server a queue."""
    return f"""  server:
    other <= [(0, 0)]; other(0, n + 1) <+- a(_, _, _) & other(0, n)
    {rules}
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


def relayed(relay, server, client="a(x, k, v) <~ put(k, v) & relays(x)"):
    """Return a client whose rows `a` pass a relay, and reach the server as `c`."""
    return f"""  relay:
    {relay}
  server:
    {server}
  client:
    {client}
"""


def filled(cache):
    """Return a store whose timer fills a cache with `a`, and which evicts once with `c`."""
    return f"""  store:
    value(k, v) <+- put(k, v); a(x, k, v) <~ beat(_) & value(k, v) & caches(x)
    value(k, v) <- drop(k, _) & value(k, v); c(x, k, v) <~ drop(k, v) & caches(x)
  cache:
    value(k, v) <- c(_, k, _) & value(k, v)
    {cache}
"""


def looked_up(post):
    """Return a store that announces a key as `a`, and then sends rows that look the key up."""
    return f"""  store:
    {RANKS}; value(k, 0) <+ put(k, _) & notin(value(k, _))
    a(x, k, v) <~ put(k, v) & notin(value(k, _)) & rank(k % 2, x)
    value(k, n + 1) <+- put(k, _) & value(k, n)
    {post}
  relay * 2:
    b(x, k, v) <~ a(_, k, v) & caches(x); c(x, k, v) <~ answer(_, k, v) & caches(x)
  cache:
    seen(k, v) <+ b(_, k, v); noted(k, v) <+ c(_, k, v) & seen(k, _)
"""


def by_value(cache):
    """Return a store whose writes to one key pass different relays, and reach a cache as `c`."""
    return f"""  store:
    {RANKS}; value(k, v) <+- put(k, v); a(x, k, v) <~ put(k, v) & rank(v % 2, x)
  relay * 2:
    {PASSING.replace("servers", "caches")}
  cache:
    {cache}
"""


def forwarding(*conditions):
    """Return copies of a register, which pass a write on if one of some conditions holds."""
    rules = (f"a(x, k, v) <~ put(k, v) & servers(x) & (x != here) & {test}" for test in conditions)
    return f"""  server * 3:
    assume("copies", value); value(k, v) <+- put(k, v); value(k, v) <+- a(_, k, v)
    {"; ".join(rules)}
"""


def timed(sending):
    """Return a server that keeps each row which the timer of a client sends."""
    return f"""  server:
    seen(k, v) <+ a(_, k, v)
  client:
    {sending} & servers(x)
"""


def placed(sending, writing=""):
    """Return copies of a register, with a condition at the sender and one at the receiver."""
    ranks = RANKS.replace("relays", "servers")
    return f"""  server * 3:
    assume("copies", value); {ranks}; value(k, v) <+- a(_, k, v){writing}
  client:
    {ranks}; a(x, k, v) <~ put(k, v) & {sending}
"""


def placed_twice(choice, table="value"):
    """Return copies at two neighbours.  Each gets its rows from a rule of its own."""
    ranks = RANKS.replace("relays", "servers")
    return f"""  server * 3:
    rounded = table(k=Key(float), v=int, durable=True)
    assume("copies", {table}); {table}(k, v) <+- a(_, k, v)
  client * 2:
    {ranks}; a(x, k, v) <~ put(k, v) & rank({choice} % 3, x)
    a(x, k, v) <~ put(k, v) & rank(({choice} + 1) % 3, x)
"""


def choosing(node):
    """Return copies that choose one of a key's values, in a group that has `node`."""
    return replicas(
        'picked = scratch(x=Address, k=int, v=int); assume("copies", seen, other); '
        f"seen(k, v) <= a(_, k, v); picked({node}, k, choose(n)) <= a(x, k, _) & seen(k, n); "
        "other(k, v) <+- picked(_, k, v)",
        "pass",
    )


FULL = "view(k, n) <= value(k, n) & (n > 99)"
SALARY = "a(x, k, v) <~ beat(_) & fixed(k, v) & relays(x)"
PASSING = "c(x, k, v) <~ a(_, k, v) & servers(x)"
FORGETTING = "c(x, 0, 1) <~ a(_, k, v) & servers(x)"
ITEMS = "value <= [(0, 1), (1, 5)]; value(m, n - 1) <+- a(_, k, v) & each(m, [k, v]) & value(m, n)"
SOLD_OUT = "view(m, n) <= a(_, k, v) & each(m, [k, v]) & value(m, n) & (n <= 0)"
UNKNOWN = "view(m, 0) <= a(_, k, v) & each(m, [k, v]) & notin(value(m, _))"
INBOX = (
    "seen(k, v) <+ a(_, k, v); seen(k, v) <- {0}; value(k, n - v) <+- {0} & value(k, n) & (n >= v)"
)
SUMMING = (
    "value(k, n + v) <+- c(_, k, v) & value(k, n); value(k, {}) <+ c(_, k, v) & notin(value(k, _))"
)
FLUSHING = "seen(k, v) <+ a(_, k, v); noted(k, v) <+ put(k, v); total(k, n) <= beat(_) & {0}; {1}"
JOINED = "seen(k, v) & noted(k, n)"
TAKING = "value <= [(0, 10)]; value(0, n - 1) <+- a(_, k, _) & value(0, n)"
COUNTING = "value <= [(0, 0)]; value(0, n + 1) <+- c(_, _, _) & value(0, n)"
PAYING = "value <= [(0, 0)]; value(0, n + v) <+- Wire.signed(_, x, k, v) & value(0, n)"
VOTERS = "acks = table(k=int, x=Address, durable=True); acks(k, x) <+ Wire.signed(_, x, k, _)"
RANKS = "rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= relays(x)"
SIGNING = "Wire.signed(x, here, k, v) <~ a(_, k, v) & workers(x)"
AUCTION = """  wire:
    signed = channel(to=Address, x=Address, k=int, v=int)
  server:
    best = table(k=Key(int), x=Address, v=int, durable=True)
    best(0, x, v) <+- Wire.signed(_, x, _, v) & notin(best(0, _, _))
    best(0, x, v) <+- Wire.signed(_, x, _, v) & best(0, _, n) & (v > n)
    a(y, k, v) <~ Wire.signed(_, _, k, v) & best(0, y, n) & (v > n)
  client * 2:
    Wire.signed(x, here, k, v) <~ put(k, v) & servers(x)
    Wire.signed(x, here, k, v + 1) <~ a(_, k, v) & (v < 9) & servers(x)
"""
MUTUAL = """  server:
    seen(k, v) <+ a(_, k, v)
    done(k, v) <= a(_, k, v) & seen(v, k)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
LOOKUP = """  server:
    price = input(k=int, v=int, time=int)
    order = input(k=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    seen(k, v) <= price(k, v, _)
    total(k, v) <= order(k, _) & seen(k, v)
"""
RIVALS = """  server * 3:
    seen(k, v) <= a(_, k, v)
    view(k, max_(v)) <= beat(_) & seen(k, v) & notin(value(k, _))
    value(k, v) <+ view(k, v)
    b(x, k, v) <~ view(k, v) & workers(x)
  worker:
    a(x, k, v) <~ put(k, v) & servers(x)
    noted(k, v) <= b(_, k, v)
"""
REFILL = replicas("value(k, n + 1) <+- beat(_) & value(k, n)", "pass")
LOCK = replicas(
    "b(x, k, v) <~ a(_, k, v) & notin(value(k, _)) & workers(x)",
    "seen(k, v) <+ b(_, k, v); seen(k, v) <- drop(k, v)",
)

TWO_ROUTES = "may overtake each other"
NO_LINE = "no line lets server."
OPEN = {
    "a delete overtakes a relayed write": (
        cache("a(x, k, v) <~ put(k, v) & relays(x); c(x, k, v) <~ drop(k, v) & caches(x)"),
        TWO_ROUTES,
    ),
    "a reset overtakes a relayed addition": (
        cache("a(x, k, v) <~ put(k, v) & relays(x); c(x, k, v) <~ drop(k, v) & caches(x)").replace(
            "value(k, v) <+- b(_, k, v)", adding("b")
        ),
        TWO_ROUTES,
    ),
    "a ban overtakes a relayed write": (
        cache("a(x, k, v) <~ put(k, v) & relays(x); c(x, k, v) <~ drop(k, v) & caches(x)").replace(
            "b(_, k, v)\n    value(k, v) <- c(_, k, _) & value(k, v)",
            "b(_, k, v) & notin(gone(k, _))\n    gone(k, v) <+ c(_, k, v)",
        ),
        TWO_ROUTES,
    ),
    "two relays of one role": (
        cache(f"{RANKS}; a(x, k, v) <~ put(k, v) & rank(0, x); "
              "a(x, k, -1) <~ drop(k, _) & rank(1, x)", relays=2),
        TWO_ROUTES,
    ),
    "the value chooses the relay": (
        cache(f"{RANKS}; a(x, k, v) <~ put(k, v) & rank(v % 2, x)", relays=2),
        TWO_ROUTES,
    ),
    "each replica's timer pays": (
        replicas("b(x, k, v) <~ beat(_) & value(k, v) & workers(x)", adding("b")),
        "must reach worker.value once",
    ),
    "the receiver ignores the signature": (
        replicas(SIGNING, "value(k, v) <+- Wire.signed(_, _, k, v)"),
        "must reach worker.value once",
    ),
    "each copy writes its own address": (
        replicas('owner = table(k=Key(int), x=Address, durable=True); assume("copies", owner); '
                 "owner(k, here) <+- a(_, k, _)", "pass"),
        "writes its own address",
    ),
    "a fee hides the refusal": (
        bank("value(k + 100, m + 1) <+- a(_, k, _) & value(k + 100, m)"),
        "must vote no",
    ),
    "a counter decides the vote": (
        transaction("gone(k, v) <= drop(k, v); seen(k, v) <+ a(_, k, v) & gone(k, _)"),
        NO_LINE,
    ),
    "a gateway counts, and passes a part on": (
        transaction("c(x, k, v) <~ a(_, k, v) & shops(x)"),
        "a vote must cover Wire.c",
    ),
    "a counter hides a test of the row": (transaction(f"{TAKING} & (k < 3)"), NO_LINE),
    "a counter hides a lookup in fixed rows": (
        transaction(f"{TAKING} & fixed(k, _)"),
        NO_LINE,
    ),
    "a counter hides a test in a view": (
        transaction(f"view(k, v) <= a(_, k, v) & (k < 3); {TAKING} & view(k, _)"),
        NO_LINE,
    ),
    "a key is missing behind a gateway": (passed_on(adding("c")), "a vote must cover Wire.c"),
    "a gateway drops a part": (passed_on(COUNTING, " & (k < 3)"), "a vote must cover Wire.c"),
    "relays of the receiver's role": (through_workers("v % 2"), TWO_ROUTES),
    "every signature passes a test": (
        replicas(SIGNING, f"{PAYING} & servers(x)"),
        "must reach worker.value once",
    ),
    "each signer's amount is added": (
        replicas(SIGNING, f"{VOTERS}; {PAYING} & notin(acks(k, x))"),
        "must reach worker.value once",
    ),
    "a queue does not make a lookup wait": (
        final("seen(k, v) <= a(_, k, v); total(k, v) <= a(_, k, _) & seen(k + 1, v)"),
        "must wait for server.seen",
    ),
    "a final output looks up another key": (
        final("value(k, v) <+- a(_, k, v); total(k, v) <= a(_, k, _) & value(k + 1, v)"),
        "must wait for server.value",
    ),
    "each row reaches one of the unstated copies": (
        """  server * 3:
    value(0, v) <+ a(_, _, v) & notin(value(0, _)); value(0, v) <+- c(_, _, v)
    b(x, k, v) <~ a(_, k, v) & notin(value(0, _)) & clients(x)
  client * 2:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    a(x, k, v) <~ put(k, v) & rank(v % 3, x)
    c(x, k, v) <~ b(_, k, v) & rank(0, x)
""",
        "must change all copies",
    ),
    "a timer shows a final count": (
        final("seen(k, v) <+ a(_, k, v); total(0, count()) <= beat(_) & seen(_, _)"),
        "server.beat must wait",
    ),
    "a timer shows a final counter": (
        final("total(k, n) <= beat(_) & other(k, n)"),
        "server.beat must wait",
    ),
    "a gateway with a limit of its own hides a refusal": (
        passed_on(f"{TAKING} & (n > 0)".replace("a(", "c("), " & value(0, n) & (n > 0)").replace(
            "  shop:", f"    {TAKING} & (n > 0)\n  shop:"
        ),
        "a vote must cover Wire.c",
    ),
    "a queue splits a final count": (
        final("total(k, count()) <= a(_, k, _)"),
        "must get all rows of Wire.a together",
    ),
    "a slow replica overwrites a cache": (
        replicas("b(x, k, v) <~ value(k, v) & workers(x)", "value(k, v) <+- b(_, k, v)"),
        "must reach worker.value once",
    ),
    "a timer of replicas reads no table": (
        replicas("c(x, 0, 1) <~ beat(_) & workers(x)", COUNTING),
        "must reach worker.value once",
    ),
    "a late signer overwrites a newer value": (
        replicas(SIGNING, f"{VOTERS}; value(0, v) <+- Wire.signed(_, x, k, v) & notin(acks(k, x))"),
        "must reach worker.value once",
    ),
    "a ban at one replica decides the copies": (
        replicas("gone(k, v) <+ drop(k, v); value(k, v) <- a(_, _, _) & gone(k, v)", "pass"),
        "must change all copies of server.gone",
    ),
    "each copy leaves itself out": (
        """  server * 3:
    assume("copies", value); value(k, v) <+- b(_, k, v)
    b(x, k, v) <~ a(_, k, v) & servers(x) & (x != here)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
""",
        "must change all copies",
    ),
    "each link of a chain reports a write": (
        f"""  server * 2:
    assume("copies", value); {RANKS.replace("relays", "servers")}; value(k, v) <+- a(_, k, v)
    a(x, k, v) <~ a(_, k, v) & rank(0, here) & rank(1, x); c(x, k, v) <~ a(_, k, v) & workers(x)
  worker:
    {COUNTING}
  client:
    {RANKS.replace("relays", "servers")}; a(x, k, v) <~ put(k, v) & rank(0, x)
""",
        "must reach worker.value once",
    ),
    "copies get different FIFO messages": (
        f"""  server * 3:
    assume("copies", value); value(k, 12 // v) <+- d(_, k, v)
  client * 2:
    {RANKS.replace("relays", "servers")}; view(k + 1, v) <= put(k, v); view(k, 1) <= put(k, _)
    d(x, k, v) <~ view(k, v) & rank(k % 3, x); d(x, k, v) <~ view(k, v) & rank((k + 1) % 3, x)
    e(x, k, v) <~ put(k, v) & rank(k % 3, x)
""".replace("d(_, k, v)", "d(_, k, v); other(k, v) <+- e(_, k, v)"),
        "must cost all copies the same rows",
    ),
    "a table that decides changes in an abort": (
        bank('other(k, v) <+- a(_, k, v); assume("decides", value, other)'),
        "other decides the vote",
    ),
    "a part lists several keys": (
        transaction(f'{ITEMS} & (n > 0); assume("decides", value)'),
        "changes only some of its keys",
    ),
    "a value chooses the copies": (placed("rank(n, x) & (n != v % 3)"), "must change all copies"),
    "a value chooses two neighbours": (placed_twice("v"), "must change all copies"),
    "two ints choose nodes for one float": (placed_twice("k", "rounded"), "must change all copies"),
    "each copy chooses in a group of its own": (choosing("x"), "writes its own address"),
    "a copy skips some values": (
        placed("servers(x)", " & rank(n, here) & (n != v % 3)"),
        "must change all copies",
    ),
    "a timer of replicas is counted behind a relay": (
        replicas("b(x, k, v) <~ beat(_) & value(k, v) & workers(x)",
                 "c(x, k, v) <~ b(_, k, v) & meters(x)") + f"  meter:\n    {COUNTING}\n",
        "must reach meter.value once",
    ),
    "a lookup overtakes its relayed key": (
        looked_up("c(x, k, v) <~ put(k, v) & value(k, _) & caches(x)"),
        TWO_ROUTES,
    ),
    "a lookup and its key pass different relays": (
        looked_up("answer(x, k, v) <~ put(k, v) & value(k, _) & rank(v % 2, x)"),
        TWO_ROUTES,
    ),
    "one queue orders rows for two tables": (
        cache("a(x, k, v) <~ put(k, v) & relays(x); c(x, k, v) <~ drop(k, v) & caches(x)").replace(
            "value(k, v) <- drop(k, _) & value(k, v)", "other(k, v) <+- drop(k, v)"
        ),
        TWO_ROUTES,
    ),
    "a flush drops a row that lacks its partner": (
        final(FLUSHING.format(JOINED, "seen(k, v) <- beat(_) & seen(k, v)")),
        "must wait for all rows of server.noted",
    ),
    "a product is no addition": (
        cache(f"{RANKS}; a(x, k, v) <~ put(k, v) & rank(v % 2, x)", relays=2)
        .replace("value(k, v) <+- b(_, k, v)", adding("b").replace("n + v", "n * 10 + v"))
        .replace("value(k, v) <- c(_, k, _) & value(k, v)", "pass"),
        TWO_ROUTES,
    ),
    "a standing rule refuses a stored part": (
        transaction(INBOX.format("seen(k, v)")), "waits in server.seen"
    ),
    "a timer refuses a stored part": (
        transaction(INBOX.format("beat(_) & seen(k, v)")), "waits in server.seen"
    ),
    "a part lists a missing key": (
        transaction(f'{SOLD_OUT}; {ITEMS} & notin(view(_, _)); assume("decides", value)'),
        "changes only some of its keys",
    ),
    "a view tests something else than the keys": (
        transaction(
            f"view(k, v) <= fixed(k, v); {ITEMS} & (n > 0) & notin(view(k, _)); "
            'assume("decides", value)'
        ),
        "changes only some of its keys",
    ),
    "a gateway records the part that it drops": (
        passed_on(COUNTING, " & (k < 5); seen(k, v) <+ a(_, k, v)"), "a vote must cover Wire.c"
    ),
    "a key conflict behind a gateway": (
        passed_on("value(k, v) <+ c(_, k, v)"), "a vote must cover Wire.c"
    ),
    "the first row of two relays wins": (
        by_value("value(k, v) <+ c(_, k, v) & notin(value(k, _))"),
        TWO_ROUTES,
    ),
    "a sum omits its first amount": (by_value(SUMMING.format("0")), TWO_ROUTES),
    "a read for another node overtakes a write": (
        """  store:
    other <= [(0, 0)]; other(0, n + 1) <+- put(_, _) & other(0, n)
    a(x, k, v) <~ put(k, v) & other(0, 0) & relays(x)
    c(x, k, v) <~ put(k, v) & other(0, 1) & caches(x)
  relay:
    b(x, k, v) <~ a(_, k, v) & caches(x)
  cache:
    value(k, v) <+- b(_, k, v); answer(x, k, v) <~ c(_, k, _) & value(k, v) & workers(x)
  worker:
    seen(k, v) <+ answer(_, k, v)
""",
        TWO_ROUTES,
    ),
    "each copy writes its rank": (
        placed(
            "servers(x)", "; view(0, n) <= rank(n, here); value(-1, n) <+- a(_, _, _) & view(0, n)"
        ),
        "writes its own address",
    ),
    "each copy draws with its rank": (
        placed(
            "servers(x)", "; value(-1, 0) <+- a(_, _, _) & rank(_, here) & (random() < 0.5)"
        ),
        "the same time and chance",
    ),
    "a flush drops a row before its second partner": (
        final(FLUSHING.format(JOINED, f"seen(k, v) <- beat(_) & {JOINED}")),
        "must wait for all rows of server.noted",
    ),
    "only great values are forwarded": (forwarding("(v > 10)"), "must change all copies"),
    "a timer sends an absence to a final output": (
        """  server:
    total(k, v) <= a(_, k, v)
  client:
    seen(k, v) <= put(k, v); gone(k, v) <= drop(k, v)
    a(x, k, v) <~ beat(_) & seen(k, v) & notin(gone(k, v)) & servers(x)
""",
        "must wait for all rows of client.gone",
    ),
}  # fmt: skip
"""Programs for which no mechanism is enough, with a part of the open need or of the question."""

REPAIRED = {
    "two rows of one tick miss each other": (MUTUAL, "Wire.a: queue"),
    "a late repeated row undoes a delete": (
        """  store:
    seen(k, v) <+ put(k, v); a(x, k, v) <~ seen(k, v) & caches(x)
    seen(k, v) <- drop(k, v); c(x, k, v) <~ drop(k, v) & caches(x)
  cache:
    seen(k, v) <+ a(_, k, v)
    seen(k, v) <- c(_, k, v)
""",
        "Wire.a: lossy",
    ),
    "a relay makes equal rows": (
        f"""  relay:
    c(x, 0, 0) <~ a(_, _, _) & servers(x)
  server:
    {COUNTING}
  client:
    a(x, k, v) <~ put(k, v) & relays(x)
""",
        "Wire.a: queue",
    ),
    "two inputs become one FIFO message": (
        f"""  server:
    {adding("d")}; other(0, v) <+- e(_, _, v)
  client:
    d(x, 0, v) <~ put(_, v) & servers(x); e(x, 0, v) <~ put(_, v) & servers(x)
""",
        "client.put: queue",
    ),
    "a relay acknowledges a retry, and passes it on": (
        """  relay:
    b(x, k, v) <~ a(_, k, v) & clients(x); c(x, k, v) <~ a(_, k, v) & servers(x)
  server:
    seen(k, v) <+ c(_, k, v)
  client:
    noted(k, v) <+ put(k, v); noted(k, v) <- b(_, k, v)
    a(x, k, v) <~ beat(_) & noted(k, v) & relays(x)
""",
        "Wire.c: durable",
    ),
    "a relay notes a salary, and passes it on": (
        relayed(f"seen(k, v) <+ a(_, k, v); {PASSING}", adding("c"), SALARY),
        "Wire.a: FIFO",
    ),
    "a view limits the total of a salary": (
        relayed(PASSING, f"{FULL}; {adding('c')} & notin(view(k, _))", SALARY),
        "Wire.a: FIFO",
    ),
    "a row is stored under the number of its firing": (
        relayed(PASSING, "seen(k, v) <+ c(_, k, v)", "a(x, n, 1) <~ beat(n) & relays(x)"),
        "Wire.a: FIFO",
    ),
    "each equal row takes the head of a list": (
        relayed(FORGETTING, "seen <= [(0, 1), (0, 2)]; view(k, min_(v)) <= seen(k, v); "
                "seen(k, v) <- c(_, k, _) & view(k, v)"),
        "Wire.a: queue",
    ),
    "each equal row flips a switch": (
        relayed(FORGETTING, "seen(k, v) <+ c(_, k, v) & notin(seen(k, v)); "
                "seen(k, v) <- c(_, k, v) & seen(k, v)"),
        "Wire.a: queue",
    ),
    "only one firing sends a row": (
        relayed(PASSING, "seen(k, v) <+ c(_, k, v)",
                "a(x, k, 1) <~ beat(n) & fixed(n, k) & relays(x)"),
        "Wire.a: FIFO",
    ),
    "two equal columns are both left out": (
        relayed(f"{FORGETTING} & (k == v)", COUNTING),
        "Wire.a: queue",
    ),
    "a view limits a count of equal rows": (
        relayed(FORGETTING, f"{FULL}; {COUNTING} & notin(view(0, _))"),
        "Wire.a: queue",
    ),
    "a late fill finds its key free": (
        filled("value(k, v) <+ a(_, k, v) & notin(value(k, _))"),
        "Wire.a: lossy",
    ),
    "a timer expires only other rows": (
        filled("value(k, v) <+- a(_, k, v); value(k, v) <- beat(_) & value(k, v) & (v < 0)"),
        "Wire.a: lossy",
    ),
    "a timer pays through a relay": (
        f"""  relay:
    b(x, k, v) <~ a(_, k, v) & servers(x)
  server:
    {adding("b")}
  client:
    a(x, k, v) <~ beat(_) & fixed(k, v) & relays(x)
""",
        "Wire.a: FIFO",
    ),
    "only the first firings send": (
        timed("a(x, k, v) <~ beat(n) & (n < 2) & fixed(k, v)"), "Wire.a: FIFO"
    ),
    "a key is computed from the firing": (timed("a(x, n - 1, 0) <~ beat(n)"), "Wire.a: FIFO"),
    "two channels make equal rows": (
        relayed(
            f"{PASSING}; c(x, k, v) <~ b(_, k, v) & servers(x)",
            COUNTING,
            "a(x, k, v) <~ put(k, v) & relays(x); b(x, k, v) <~ ask(k, v) & relays(x)",
        ),
        "Wire.a: queue",
    ),
    "a tuple is only an argument": (
        relayed("c(x, 0, size((k, v))) <~ a(_, k, v) & servers(x)", COUNTING),
        "Wire.a: queue",
    ),
    "a minimum of the rows of a tick": (
        relayed("c(x, 0, min_(v)) <~ a(_, _, _) & fixed(_, v) & servers(x)", adding("c")),
        "Wire.a: queue",
    ),
}  # fmt: skip
"""Programs that need a mechanism which no verdict asks for, with the ledger's entry for it."""

CURED = {
    "a view tests all keys of a part": transaction(
        f'{SOLD_OUT}; {UNKNOWN}; {ITEMS} & notin(view(_, _)); assume("decides", value)'
    ),
    "a sum begins with its first amount": by_value(SUMMING.format("v")),
    "the key chooses the copies": placed("rank(n, x) & (n != k % 3)"),
    "the key chooses two neighbours": placed_twice("k"),
    "all copies choose in one group": choosing("'server-0'"),
    "a lookup and its key pass one relay": looked_up(
        "answer(x, k, v) <~ put(k, v) & value(k, _) & rank(k % 2, x)"
    ),
    "a flush keeps a row that lacks its partner": final(
        "noted = table(k=Key(int), v=int, durable=True); "
        + FLUSHING.format(JOINED, f"seen(k, v) <- beat(_) & {JOINED}")
    ),
    "the tested write decides": transaction(f'{TAKING} & (k < 3); assume("decides", value)'),
    "either case writes": transaction(
        f"{TAKING} & (k < 3); value(0, n - 2) <+- a(_, k, _) & value(0, n) & (k >= 3)"
    ),
    "nothing fails behind a gateway": passed_on(COUNTING),
    "the key chooses a relay of the receiver's role": through_workers("k % 2"),
    "only the first signer pays": replicas(
        SIGNING, f"first = scratch(x=Address); first(min_(x)) <= servers(x); {PAYING} & first(x)"
    ),
    "a client counts its replies back": f"""  server:
    {COUNTING}; value(0, n - 1) <+- a(_, _, _) & value(0, n) & (n > 0)
    b(x, k, v) <~ a(_, k, v) & value(0, n) & (n > 0) & clients(x)
  client:
    a(x, k, v) <~ put(k, v) & servers(x); c(x, 0, 0) <~ b(_, _, _) & servers(x)
""",
    "rows take turns at a counter": final("total(k, n) <= a(_, k, _) & other(0, n)"),
    "a timer shows rows that stay": final(
        "seen(k, v) <+ a(_, k, v); total(k, v) <= beat(_) & seen(k, v)"
    ),
    "a client compensates": """  server:
    value <= [(0, 10)]; value(0, n - 1) <+- Wire.signed(_, _, _, _) & value(0, n) & (n > 0)
    a(x, k, v) <~ Wire.signed(_, x, k, v) & value(0, n) & (n > 0)
    value(0, n + 1) <+- c(_, _, _) & value(0, n)
  worker:
    value <= [(0, 10)]; value(0, n - v) <+- Wire.pay(_, _, _, v) & value(0, n) & (n >= v)
    b(x, k, v) <~ Wire.pay(_, x, k, v) & value(0, n) & (n < v)
  client * 2:
    Wire.signed(x, here, k, v) <~ put(k, v) & servers(x)
    Wire.pay(x, here, k, v) <~ a(_, k, v) & workers(x)
    c(x, k, v) <~ b(_, k, v) & servers(x)
  wire:
    signed = channel(to=Address, x=Address, k=int, v=int)
    pay = channel(to=Address, x=Address, k=int, v=int)
""",
    "decides": transaction(
        'gone(k, v) <= drop(k, v); seen(k, v) <+ a(_, k, v) & gone(k, _); assume("decides", seen)'
    ),
    "known ids": replicas(
        "b(x, k, v) <~ beat(_) & value(k, v) & workers(x)",
        f"{adding('b')} & notin(seen(k, _)); seen(k, v) <+ b(_, k, v)",
    ),
    "a quorum": replicas(
        SIGNING,
        "acks = table(k=Key(int), x=SetUnion(Address)); acks(k, {x}) <= Wire.signed(_, x, k, _)",
    ),
    "the key chooses the relay": cache(
        f"{RANKS}; a(x, k, v) <~ put(k, v) & rank(k % 2, x)", relays=2
    ),
    "a timer flushes an outbox": f"""  server:
    {adding("a")}
  client:
    seen(k, v) <+ put(k, v)
    a(x, k, v) <~ beat(_) & seen(k, v) & servers(x)
    seen(k, v) <- beat(_) & seen(k, v)
""",
    "a saga compensates": """  server:
    value(k, 0) <+- put(k, _)
    a(x, k, v) <~ put(k, v) & workers(x)
    c(x, k, v) <~ b(_, k, v) & value(k, 0) & shops(x)
    value(k, 1) <+- answer(_, k, _)
    e(x, k, v) <~ answer(_, k, v) & value(k, 0) & workers(x)
  worker:
    value <= [(0, 10)]; value(0, n - v) <+- a(_, k, v) & value(0, n) & (n >= v)
    b(x, k, v) <~ a(_, k, v) & value(0, n) & (n >= v) & servers(x)
    value(0, n + v) <+- e(_, k, v) & value(0, n)
  shop:
    answer(x, k, v) <~ c(_, k, v) & (v > 5) & servers(x)
""",
    "retries with ids": """  server:
    value <= [(0, 0)]; value(0, n + v) <+- a(_, k, v) & value(0, n) & notin(seen(k, _))
    seen(k, v) <+ a(_, k, v)
    b(x, k, v) <~ a(_, k, v) & clients(x)
  client:
    noted(k, v) <+ put(k, v)
    a(x, k, v) <~ put(k, v) & servers(x)
    a(x, k, v) <~ beat(_) & noted(k, v) & servers(x)
    noted(k, v) <- b(_, k, v)
""",
}
"""Near misses of `OPEN`, whose plans meet all needs."""
