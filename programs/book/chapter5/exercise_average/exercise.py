"""Three thermometers that should agree on the average temperature.  They do not."""

from bloomish import (
    Address, Cluster, Key, Program, _, avg, channel, here, input, output, roster, table,
    variables,
)

degrees, node, other, place = variables("degrees node other place")


class Thermometer(Program):
    thermometers = roster("thermometer")
    measure = input(degrees=float)
    tell = channel(to=Address, place=Address, degrees=float)
    known = table(place=Key(str), degrees=float)
    average = output(degrees=float)

    known("here", degrees) <= measure(degrees)
    tell(node, here, degrees) <~ measure(degrees) & thermometers(node) & (node != here)
    # Your turn: this takes the middle between what was known and what arrives.
    known("here", (degrees + other) / 2) <+- tell(_, _, other) & known("here", degrees)
    average(avg(degrees)) <= known(_, degrees)


cluster = Cluster(thermometer=Thermometer * 3).as_written()
