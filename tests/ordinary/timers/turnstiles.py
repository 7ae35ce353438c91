"""Turnstiles count visitors, and send each second's count under the number of that second.

Expected (model-labelled): a queue at each turnstile, which takes the timer with its number, and one
at the office. A batch is deleted when it is sent, so it must arrive once.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, channel, count, here, input, notin, periodic, roster,
    scratch, table, variables,
)

hall, n, office, second, ticket, total = variables("hall n office second ticket total")


class Wire(Program):
    batch = channel(to=Address, turnstile=Address, second=int, hall=str, visitors=int)


class Turnstile(Wire):
    offices = roster("office")
    enter = input(ticket=Key(int), hall=str)
    flush = periodic(1.0)
    entered = table(ticket=Key(int), hall=str)
    counted = scratch(hall=Key(str), visitors=int)

    entered <= enter
    counted(hall, count()) <= flush(_) & entered(_, hall)
    Wire.batch(office, here, second, hall, n) <~ flush(second) & counted(hall, n) & offices(office)
    entered(ticket, hall) <- flush(_) & entered(ticket, hall)


class Office(Wire):
    visitors = table(hall=Key(str), total=int, durable=True)

    visitors(hall, n) <+ Wire.batch(_, _, _, hall, n) & notin(visitors(hall, _))
    visitors(hall, total + n) <+- Wire.batch(_, _, _, hall, n) & visitors(hall, total)


cluster = Cluster(turnstile=Turnstile * 2, office=Office)
ORDERS = {"turnstile": "queue", "office": "queue"}


def play(run):
    for ticket in range(6):
        run.insert(f"turnstile-{ticket % 2}", "enter", (ticket, "east"), (100 + ticket, "west"))
        run.go(0.5)
    run.insert("turnstile-0", "enter", (50, "east"))
    run.quiet()
    assert dict(run.rows("office-0", "visitors")) == {"east": 7, "west": 6}
