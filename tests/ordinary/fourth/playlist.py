"""Guests append songs to a party playlist at any of three peers, and an index shard counts them.

Expected (model-labelled): one log at the peers, since a song's place depends on the order. The
index shards count each accepted song once, with a queue; the peers' sets of likes need nothing.
"""

from bloomish import Address, Cluster, Key, Program, SetUnion, _, channel, function, index, input
from bloomish import notin, roster, scratch, table, variables
from bloomish import assume

to, party, song, guest, n = variables("to party song guest n")


@function
def home(song: str) -> int:
    return sum(song.encode()) % 2


class Wire(Program):
    added = channel(to=Address, party=str, song=str)
    liked = channel(to=Address, song=str, guest=str)
    queued = channel(to=Address, song=str)


class Peer(Wire):
    peers = roster("peer")
    charts = roster("chart")
    numbered = scratch(n=Key(int), node=Address)
    add = input(party=str, song=str)
    like = input(song=str, guest=str)
    length = table(party=Key(str), n=int, durable=True)
    songs = table(party=Key(str), place=Key(int), song=str, durable=True)
    likes = table(song=Key(str), guests=SetUnion(str), durable=True)
    fresh = scratch(party=str, song=str)
    placed = scratch(party=str, place=int, song=str)
    assume("copies", songs, length)

    numbered(index(to), to) <= charts(to)
    Wire.added(to, party, song) <~ add(party, song) & peers(to)
    Wire.liked(to, song, guest) <~ like(song, guest) & peers(to)
    likes(song, {guest}) <= Wire.liked(_, song, guest)
    fresh(party, song) <= Wire.added(_, party, song) & notin(songs(party, _, song))
    placed(party, n, song) <= fresh(party, song) & length(party, n)
    placed(party, 0, song) <= fresh(party, song) & notin(length(party, _))
    songs(party, n, song) <+ placed(party, n, song)
    length(party, n + 1) <+- placed(party, n, _)
    Wire.queued(to, song) <~ fresh(_, song) & numbered(home(song), to)


class Chart(Wire):
    plays = table(song=Key(str), n=int, durable=True)

    plays(song, 1) <+ Wire.queued(_, song) & notin(plays(song, _))
    plays(song, n + 1) <+- Wire.queued(_, song) & plays(song, n)


cluster = Cluster(peer=Peer * 3, chart=Chart * 2)
ORDERS = {"peer": "log", "chart": "queue"}


def play(run):
    run.insert("peer-0", "add", ("p", "a"), ("p", "b"), ("q", "a"))
    run.insert("peer-1", "add", ("p", "a"), ("r", "a"), ("p", "c"))
    run.insert("peer-2", "like", ("a", "ada"))
    run.quiet()
    songs = sorted(run.rows("peer-0", "songs"))
    assert [place for p, place, _s in songs if p == "p"] == [0, 1, 2], songs
    for i in range(3):
        assert sorted(run.rows(f"peer-{i}", "songs")) == songs
        assert run.rows(f"peer-{i}", "likes") == [("a", frozenset({"ada"}))]
    plays = dict(run.rows("chart-0", "plays") + run.rows("chart-1", "plays"))
    assert plays == {"a": 3, "b": 1, "c": 1}, plays
