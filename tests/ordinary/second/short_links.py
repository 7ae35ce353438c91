"""A link shortener. A browser asks any shard, which forwards to the shard that owns the slug.

The first request for a slug gets it. The owner answers the browser.

Expected (model-labelled): a queue at each shard; no log, no commit.
"""

from zlib import crc32

from bloomish import Address, Cluster, Key, Program, _, assume, channel, function, here, index
from bloomish import input, notin, roster, scratch, table, variables

n, req, slug, to, url, who = variables("n req slug to url who")


@function
def home(slug: str) -> int:
    return crc32(slug.encode()) % 3


class Wire(Program):
    shorten = channel(to=Address, who=Address, req=int, slug=str, url=str)
    forward = channel(to=Address, who=Address, req=int, slug=str, url=str)
    answer = channel(to=Address, req=int, created=bool)
    shards = roster("shard")
    ring = scratch(place=Key(int), node=Address)

    ring(index(to), to) <= shards(to)


class Shard(Wire):
    links = table(slug=Key(str), url=str)
    assume("unordered", Wire.forward)
    fresh = scratch(who=Address, req=int, slug=str, url=str)

    Wire.forward(to, who, req, slug, url) <~ (
        Wire.shorten(_, who, req, slug, url) & Wire.ring(home(slug), to)
    )
    fresh(who, req, slug, url) <= Wire.forward(_, who, req, slug, url) & notin(links(slug, _))
    links(slug, url) <+ fresh(_, _, slug, url)
    Wire.answer(who, req, True) <~ fresh(who, req, _, _)
    Wire.answer(who, req, False) <~ Wire.forward(_, who, req, slug, _) & links(slug, _)


class Browser(Wire):
    create = input(req=int, slug=str, url=str)
    results = table(req=Key(int), created=bool)

    Wire.shorten(to, here, req, slug, url) <~ create(req, slug, url) & Wire.ring(req % 3, to)
    results(req, n) <= Wire.answer(_, req, n)


cluster = Cluster(shard=Shard * 3, browser=Browser * 3)
ORDERS = {"shard": "queue"}


def play(run):
    asked = {r: (f"slug{r % 5}", f"https://example.org/{r}") for r in range(21)}
    for r, row in asked.items():
        run.insert(f"browser-{r // 7}", "create", (r, *row))
    run.quiet()
    results = dict(row for b in range(3) for row in run.rows(f"browser-{b}", "results"))
    links = sorted(row for s in range(3) for row in run.rows(f"shard-{s}", "links"))
    assert results.keys() == asked.keys()
    assert links == sorted(asked[r] for r in asked if results[r])
    assert [name for name, _url in links] == [f"slug{k}" for k in range(5)]
