"""Meeting rooms. Gateways check requests and pass them to three calendars, which refuse overlaps.

The answer goes back through the gateway, which also counts its requests in a view.

Expected (model-labelled): one log at the calendars; nothing at the gateways or the users.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, count, here, input
from bloomish import notin, output, roster, scratch, table, variables

a, b, gate, ok, req, room, start, stop, to, who = variables(
    "a b gate ok req room start stop to who"
)


class Wire(Program):
    ask = channel(to=Address, who=Address, req=int, room=str, start=int, stop=int)
    book = channel(to=Address, gate=Address, req=int, room=str, start=int, stop=int)
    verdict = channel(to=Address, req=int, ok=bool)
    answer = channel(to=Address, req=int, ok=bool)


class Calendar(Wire):
    meetings = table(req=Key(int), room=str, start=int, stop=int)
    clash = scratch(req=int)

    clash(req) <= (
        Wire.book(_, _, req, room, start, stop) & meetings(_, room, a, b) & (a < stop) & (start < b)
    )
    meetings(req, room, a, b) <+ Wire.book(_, _, req, room, a, b) & notin(clash(req))
    Wire.verdict(gate, req, True) <~ Wire.book(_, gate, req, _, _, _) & notin(clash(req))
    Wire.verdict(gate, req, False) <~ Wire.book(_, gate, req, _, _, _) & clash(req)
    assume("copies", meetings)
    assume("unordered", Wire.book)


class Gateway(Wire):
    calendars = roster("calendar")
    callers = table(req=int, who=Address)
    valid = scratch(who=Address, req=int, room=str, start=int, stop=int)
    served = output(requests=int)

    valid(who, req, room.lower(), a, b) <= Wire.ask(_, who, req, room, a, b) & (a < b)
    callers(req, who) <= valid(who, req, _, _, _)
    Wire.book(to, here, req, room, a, b) <~ valid(_, req, room, a, b) & calendars(to)
    Wire.answer(who, req, False) <~ Wire.ask(_, who, req, _, a, b) & (a >= b)
    Wire.answer(who, req, ok) <~ Wire.verdict(_, req, ok) & callers(req, who)
    served(count()) <= callers(_, _)


class User(Wire):
    reserve = input(gate=Address, req=int, room=str, start=int, stop=int)
    results = table(req=int, ok=bool)

    Wire.ask(gate, here, req, room, a, b) <~ reserve(gate, req, room, a, b)
    results(req, ok) <= Wire.answer(_, req, ok)


cluster = Cluster(calendar=Calendar * 3, gateway=Gateway * 2, user=User * 2)
ORDERS = {"calendar": "log"}


def play(run):
    asked = {r: (["oak", "elm"][r % 2], r * 5 % 7, r * 5 % 7 + 1 + r % 3) for r in range(18)}
    for r, row in asked.items():
        run.insert(f"user-{r // 9}", "reserve", (f"gateway-{r // 2 % 2}", r, *row))
    run.quiet()
    copies = [sorted(run.rows(f"calendar-{c}", "meetings")) for c in range(3)]
    assert copies[0] == copies[1] == copies[2]
    held = {row[0]: row[1:] for row in copies[0]}
    for r, (name, lo, hi) in asked.items():
        others = [k for k, (m, x, y) in held.items() if k != r and m == name and x < hi and lo < y]
        assert (r in held) == (not others)
    results = sorted(run.rows("user-0", "results") + run.rows("user-1", "results"))
    assert results == [(r, r in held) for r in asked]
