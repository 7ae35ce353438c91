"""A travel agent looks for a route among the flights of three airlines.

Source: Reiter, "On Closed World Data Bases" (1978).
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, SetUnion, _, channel, each, ghost, here, input, invariant,
    notin, output, roster, scratch, size, table, variables,
)

agent, airline, end, flight, flights, heard, one, other, start, stop = variables(
    "agent airline end flight flights heard one other start stop"
)


class Messages(Program):
    timetable = channel(to=Address, airline=Address, flights=SetUnion((str, str)))


class Airline(Messages):
    agents = roster("agent")
    publish = input(flights=SetUnion((str, str)))
    published = table(flights=SetUnion((str, str)), durable=True)

    published <= publish
    Messages.timetable(agent, here, flights) <~ published(flights) & agents(agent)


class Agent(Messages):
    airlines = roster("airline")
    ask = input(start=str, end=str)
    asked = table(start=str, end=str)
    known = table(one=Key(int), airlines=SetUnion(Address))
    sold = table(flight=(str, str))
    route = table(start=str, end=str)
    yes = output(start=str, end=str, final=True)
    no = output(start=str, end=str, final=True)

    asked <= ask
    known(1, {airline}) <= Messages.timetable(_, airline, _)
    sold(flight) <= Messages.timetable(_, _, flights) & each(flight, flights)
    route(start, end) <= sold((start, end))
    route(start, end) <= route(start, stop) & route(stop, end)
    yes(start, end) <= asked(start, end) & route(start, end)
    no(start, end) <= (
        asked(start, end) & notin(route(start, end))
        & known(1, heard) & (size(heard) == size(airlines))
    )

    # The claim: a "no" never turns into a "yes", unless an airline publishes twice.
    timetables = table(airline=Address, flights=Any)
    changed = scratch(airline=Address)
    refused = table(start=str, end=str)
    wrong_no = invariant(start=str, end=str)
    ghost(timetables, changed, refused, wrong_no)

    timetables(airline, flights) <= Messages.timetable(_, airline, flights)
    changed(airline) <= timetables(airline, one) & timetables(airline, other) & (one != other)
    refused <+ no
    wrong_no(start, end) <= refused(start, end) & notin(no(start, end)) & notin(changed(_))

    # A way of one or two flights gets a "yes", and no question gets both answers.
    flies = table(flight=(str, str))
    way = scratch(start=str, end=str)
    wrong_answer = invariant(start=str, end=str)
    ghost(flies, way, wrong_answer)

    flies(flight) <= Messages.timetable(_, _, flights) & each(flight, flights)
    way(start, end) <= flies((start, end))
    way(start, end) <= flies((start, stop)) & flies((stop, end))
    wrong_answer(start, end) <= ask(start, end) & way(start, end) & notin(yes(start, end))
    wrong_answer(start, end) <= yes(start, end) & no(start, end)


cluster = Cluster(airline=Airline * 3, agent=Agent).as_written()
