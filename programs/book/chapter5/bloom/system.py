"""Stations that find all routes of a railway, with each kind of collection and rule of Bloom.

Sources: Alvaro et al., "Consistency Analysis in Bloom" (CIDR 2011); Conway et al., "Logic and
Lattices for Distributed Programming" (SoCC 2012).
"""

from bloomish import (
    Address, Bool, Cluster, Key, MapUnion, Max, Program, SetUnion, _, channel, count, ghost, input,
    invariant, notin, output, roster, scratch, size, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

end, ends, n, start, station, stop = variables("end ends n start station stop")


class Station(Program):
    stations = roster("station")
    build = input(start=str, end=str)
    tell = channel(to=Address, start=str, end=str)
    link = table(start=str, end=str, durable=True)
    news = table(start=str, end=str)
    path = scratch(start=str, end=str)
    reach = table(start=Key(str), ends=SetUnion(str))
    counts = table(ends=MapUnion(str, Max(int)))
    circular = table(found=Bool)
    routes = output(start=str, end=str)

    link(start, end) <= build(start, end)
    link(start, end) <= tell(_, start, end)
    tell(station, start, end) <~ link(start, end) & stations(station)
    path(start, end) <= link(start, end)
    path(start, end) <= link(start, stop) & path(stop, end)
    routes(start, end) <= path(start, end)
    reach(start, {end}) <= path(start, end)
    counts({start: size(ends)}) <= reach(start, ends)
    circular(True) <= path(start, start)
    news(start, end) <+ build(start, end)
    news(start, end) <- news(start, end)

    # The claim: each station ends with exactly the routes over the tracks that were built.
    diary = use(Diary, reader="station")
    way = scratch(start=str, end=str)
    pre = scratch(start=str, end=str)
    post = scratch(start=str, end=str)
    ghost(way, pre, post)

    diary.note(start, end, 0) <= build(start, end)
    way(start, end) <= diary.entries(_, _, start, end, _)
    way(start, end) <= way(start, stop) & way(stop, end)
    pre <= way
    pre <= routes
    post(start, end) <= way(start, end) & routes(start, end)

    # The lattices `circular` and `counts` must agree with `routes`.
    total = scratch(start=str, ends=int)
    left_out = invariant(start=str)
    ghost(total, left_out)

    total(start, count()) <= routes(start, _)
    left_out(start) <= routes(start, start) & notin(circular(True))
    left_out(start) <= total(start, n) & counts(ends) & (ends.at(start) != n)


cluster = Cluster(station=Station * 3).as_written()
