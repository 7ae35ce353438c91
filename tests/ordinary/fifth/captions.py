"""Sharded stores keep museum captions, and guides cache what they read and get later edits pushed.

Expected (model-labelled): a queue at each store, for edits and subscriptions, and a queue at each
guide that follows its store's order. No log: each exhibit has one store, and caches may differ.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, index, input, notin, output, roster,
    scratch, table, variables,
)

e, g, s, t = variables("e g s t")


class Wire(Program):
    stores = roster("store")
    ring = scratch(place=Key(int), node=Address)
    write = channel(to=Address, exhibit=int, text=str)
    fetch = channel(to=Address, guide=Address, exhibit=int)
    fill = channel(to=Address, exhibit=int, text=str)

    ring(index(s), s) <= stores(s)


class Curator(Wire):
    edit = input(exhibit=int, text=str)

    Wire.write(s, e, t) <~ edit(e, t) & Wire.ring(e % 2, s)


class Store(Wire):
    caption = table(exhibit=Key(int), text=str, durable=True)
    reader = table(exhibit=int, guide=Address, durable=True)

    caption(e, t) <+- Wire.write(_, e, t)
    reader(e, g) <+ Wire.fetch(_, g, e)
    Wire.fill(g, e, t) <~ Wire.fetch(_, g, e) & caption(e, t)
    Wire.fill(g, e, t) <~ Wire.write(_, e, t) & reader(e, g)


class Guide(Wire):
    look = input(exhibit=int)
    cache = table(exhibit=Key(int), text=str, durable=True)
    assume("varies", cache)
    spoken = output(exhibit=int, text=str)

    spoken(e, t) <= look(e) & cache(e, t)
    Wire.fetch(s, here, e) <~ look(e) & notin(cache(e, _)) & Wire.ring(e % 2, s)
    cache(e, t) <+- Wire.fill(_, e, t)


cluster = Cluster(curator=Curator * 2, store=Store * 2, guide=Guide * 2)
ORDERS = {"store": "queue", "guide": "queue"}


def play(run):
    run.insert("curator-0", "edit", (1, "vase"), (2, "mask"))
    run.insert("guide-0", "look", (1,), (2,))
    run.go(0.5)
    run.insert("guide-1", "look", (1,))
    run.insert("curator-1", "edit", (1, "urn"))
    run.insert("curator-0", "edit", (2, "helmet"))
    run.quiet()
    truth = dict(run.rows("store-0", "caption") + run.rows("store-1", "caption"))
    assert truth[2] == "helmet"
    assert dict(run.rows("guide-0", "cache")) == truth
    assert dict(run.rows("guide-1", "cache")) == {1: truth[1]}
