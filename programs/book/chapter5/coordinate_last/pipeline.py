"""Readings pass two stages, and three desks call the fire brigade for the first hot room.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 5.
"""

from bloomish import (
    Address, Cluster, Program, _, channel, input, min_, notin, output, roster, table, variables,
)

degrees, n, node, room = variables("degrees n node room")

HOT = 90


class Messages(Program):
    raw = channel(to=Address, number=int, room=str, fahrenheit=int)
    converted = channel(to=Address, number=int, room=str, celsius=int)
    alarm = channel(to=Address, number=int, room=str, celsius=int)


class Sensor(Messages):
    converters = roster("converter")
    reading = input(number=int, room=str, fahrenheit=int)

    Messages.raw(node, n, room, degrees) <~ reading(n, room, degrees) & converters(node)


class Converter(Messages):
    sieves = roster("sieve")

    Messages.converted(node, n, room, (degrees - 32) * 5 // 9) <~ (
        Messages.raw(_, n, room, degrees) & sieves(node)
    )


class Sieve(Messages):
    desks = roster("desk")

    Messages.alarm(node, n, room, degrees) <~ (
        Messages.converted(_, n, room, degrees) & desks(node) & (degrees >= HOT)
    )


class Desk(Messages):
    """There is one fire engine.  All desks must send it to the same room."""

    sent = table(room=str)
    call = output(room=str)

    sent(min_(room)) <+ Messages.alarm(_, _, room, degrees) & (degrees >= HOT) & notin(sent(_))
    call <= sent


cluster = Cluster(sensor=Sensor * 2, converter=Converter, sieve=Sieve, desk=Desk * 3).as_written()
