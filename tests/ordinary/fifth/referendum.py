"""Sharded registrars accept one ballot per voter, and replicated tellers count accepted ballots.

Expected (model-labelled): a queue at each registrar, where the first ballot wins. The tellers
only collect sets of voters, so they need no order.
"""
from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, index, input, notin, output, roster,
    scratch, size, table, variables,
)

c, r, s, t, v = variables("c r s t v")


class Wire(Program):
    ballot = channel(to=Address, voter=int, choice=str)
    accepted = channel(to=Address, voter=int, choice=str)


class Booth(Wire):
    registrars = roster("registrar")
    numbered = scratch(place=Key(int), node=Address)
    cast = input(voter=int, choice=str)

    numbered(index(r), r) <= registrars(r)
    Wire.ballot(r, v, c) <~ cast(v, c) & numbered(v % 2, r)


class Registrar(Wire):
    tellers = roster("teller")
    voted = table(voter=int, durable=True)

    voted(v) <+ Wire.ballot(_, v, _)
    Wire.accepted(t, v, c) <~ Wire.ballot(_, v, c) & notin(voted(v)) & tellers(t)


class Teller(Wire):
    tally = table(choice=Key(str), voters=SetUnion(int), durable=True)
    carried = output(choice=str)

    tally(c, {v}) <= Wire.accepted(_, v, c)
    carried(c) <= tally(c, s) & (size(s) >= 3)


cluster = Cluster(booth=Booth * 2, registrar=Registrar * 2, teller=Teller * 3)
ORDERS = {"registrar": "queue"}


def play(run):
    run.insert("booth-0", "cast", (1, "yes"), (2, "yes"), (3, "no"))
    run.insert("booth-1", "cast", (1, "no"), (2, "no"), (4, "yes"))
    run.quiet()
    tally = dict(run.rows("teller-0", "tally"))
    assert sorted(v for voters in tally.values() for v in voters) == [1, 2, 3, 4]
    for i in (1, 2):
        assert dict(run.rows(f"teller-{i}", "tally")) == tally
