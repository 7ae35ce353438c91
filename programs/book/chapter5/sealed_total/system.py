"""Polling stations send their ballots, and an office announces the result when all are there.

Source: Alvaro et al., "Blazes: Coordination Analysis for Distributed Programs" (ICDE 2014), for
seals.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, count, ghost, here, input, invariant, notin, output,
    protocol, roster, scratch, table, variables,
)

number, office, party, station = variables("number office party station")


class Messages(Program):
    protocol(by="a station seals its ballots with their number")
    ballot = channel(to=Address, station=Address, number=int, party=str)
    seal = channel(to=Address, station=Address, ballots=int)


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


cluster = Cluster(station=Station * 2, office=Office)
