"""Polling stations send their ballots, and an office announces the result when all are there.

Source: Alvaro et al., "Blazes: Coordination Analysis for Distributed Programs" (ICDE 2014), for
seals.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, count, ghost, here, input, invariant, min_, notin,
    output, protocol, roster, scratch, size, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

end, number, office, party, station, time = variables("end number office party station time")


class Messages(Program):
    protocol(by="a station seals its ballots with their number")
    ballot = channel(to=Address, station=Address, number=int, party=str)
    seal = channel(to=Address, station=Address, ballots=int)
    diary = use(Diary, reader="office")


class Station(Messages):
    """Sends each ballot.  When the station closes, it says how many there were."""

    offices = roster("office")
    vote = input(number=int, party=str)
    close = input(hour=int)
    ballots = table(number=int, party=str, durable=True)
    closed = table(hour=int, durable=True)
    counted = scratch(ballots=int)

    ballots(number, party) <= vote(number, party) & notin(closed(_))
    closed <+ close
    counted(count()) <= ballots(_, _)
    counted(0) <= closed(_) & notin(ballots(_, _))
    Messages.ballot(office, here, number, party) <~ ballots(number, party) & offices(office)
    Messages.seal(office, here, number) <~ closed(_) & counted(number) & offices(office)

    # For the claim, note what the voters and the clerk do.
    Messages.diary.note("vote", party, number) <= vote(number, party)
    Messages.diary.note("close", "", 0) <= close(_)


class Office(Messages):
    stations = roster("station")
    ballots = table(station=Address, number=int, party=str)
    seals = table(station=Key(Address), ballots=int)
    arrived = scratch(station=Key(Address), ballots=int)
    complete = scratch(station=Address)
    open = scratch(station=Address)
    result = output(party=str, ballots=int, final=True)

    ballots(station, number, party) <= Messages.ballot(_, station, number, party)
    seals(station, number) <= Messages.seal(_, station, number)
    arrived(station, count()) <= ballots(station, _, _)
    complete(station) <= seals(station, number) & arrived(station, number)
    complete(station) <= seals(station, 0)
    open(station) <= stations(station) & notin(complete(station))
    result(party, count()) <= ballots(_, _, party) & notin(open(_))

    # The claim: a result that was announced never changes.
    announced = table(party=str, ballots=int)
    corrected = invariant(party=str, ballots=int)
    ghost(announced, corrected)

    announced <+ result
    corrected(party, number) <= announced(party, number) & notin(result(party, number))

    # When all stations have closed, the result counts the votes that came in time.
    ends = scratch(station=Address, time=float)
    closed = scratch(stations=int)
    cast = scratch(station=Address, number=int, party=str)
    pre = scratch(party=str, ballots=int)
    post = scratch(party=str, ballots=int)
    ghost(ends, closed, cast, pre, post)

    ends(station, min_(time)) <= Messages.diary.entries(station, time, "close", _, _)
    closed(count()) <= ends(_, _)
    cast(station, number, party) <= (
        Messages.diary.entries(station, time, "vote", party, number) & ends(station, end)
        & (time <= end)
    )
    pre(party, count()) <= cast(_, _, party) & closed(size(stations))
    post <= result


cluster = Cluster(station=Station * 2, office=Office).as_written()
