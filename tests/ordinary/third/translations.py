"""Replicated stores keep translated phrases, and refresh the edge caches that have asked for one.

Expected (model-labelled): one log at the stores for edits and fetches; the stores speak with one
voice, and each edge takes their messages in order from a queue. No log at the edges.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, here, input, notin, output
from bloomish import assume, roster, table, variables

edge, phrase, store, text = variables("edge phrase store text")


class Wire(Program):
    put = channel(to=Address, phrase=str, text=str)
    fetch = channel(to=Address, edge=Address, phrase=str)
    fill = channel(to=Address, phrase=str, text=str)


class Store(Wire):
    texts = table(phrase=Key(str), text=str, durable=True)
    watchers = table(phrase=str, edge=Address, durable=True)
    assume("copies", watchers, texts)

    texts(phrase, text) <+- Wire.put(_, phrase, text)
    watchers(phrase, edge) <+ Wire.fetch(_, edge, phrase)
    Wire.fill(edge, phrase, text) <~ Wire.fetch(_, edge, phrase) & texts(phrase, text)
    Wire.fill(edge, phrase, text) <~ Wire.put(_, phrase, text) & watchers(phrase, edge)


class Edge(Wire):
    stores = roster("store")
    cache = table(phrase=Key(str), text=str, durable=True)
    look = input(phrase=str)
    hit = output(phrase=str, text=str)
    assume("varies", cache)

    hit(phrase, text) <= look(phrase) & cache(phrase, text)
    Wire.fetch(store, here, phrase) <~ look(phrase) & notin(cache(phrase, _)) & stores(store)
    cache(phrase, text) <+- Wire.fill(_, phrase, text)


class Translator(Wire):
    stores = roster("store")
    write = input(phrase=str, text=str)

    Wire.put(store, phrase, text) <~ write(phrase, text) & stores(store)


cluster = Cluster(store=Store * 3, edge=Edge * 2, translator=Translator * 2)
ORDERS = {"store": "log", "edge": "queue"}


def play(run):
    for step in range(3):
        run.insert("translator-0", "write", ("hello", f"hallo {step}"))
        run.insert("translator-1", "write", ("hello", f"servus {step}"))
        run.insert(f"edge-{step % 2}", "look", ("hello",))
        run.go(0.05)
    run.quiet()
    texts = run.rows("store-0", "texts")
    assert len(texts) == 1
    assert run.rows("store-1", "texts") == run.rows("store-2", "texts") == texts
    assert run.rows("edge-0", "cache") == run.rows("edge-1", "cache") == texts
