"""Waiters send each order to all kitchen screens. Each screen numbers the orders for itself.

A screen also keeps portions per dish, and the last note of each waiter. Screens need not agree
on their numbers, but a waiter's later note must replace the earlier one.

Expected (model-labelled): a queue at each screen; no log, because the screens are independent.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, here, input, now, output
from bloomish import roster, scratch, sum_, table, variables

dish, n, order, portions, text, to, who = variables("dish n order portions text to who")


class Wire(Program):
    fire = channel(to=Address, order=int, dish=str, portions=int)
    remark = channel(to=Address, who=Address, text=str)


class Screen(Wire):
    counter = table(one=Key(int), n=int)
    rail = table(slot=Key(int), order=int, dish=str, portions=int, at=float)
    notes = table(who=Key(Address), text=str)
    totals = scratch(dish=Key(str), portions=int)
    board = output(dish=str, portions=int)

    counter <= [(1, 0)]
    counter(1, n + 1) <+- Wire.fire(_, _, _, _) & counter(1, n)
    rail(n, order, dish, portions, now()) <+ Wire.fire(_, order, dish, portions) & counter(1, n)
    notes(who, text) <+- Wire.remark(_, who, text)
    totals(dish, sum_(portions)) <= rail(_, _, dish, portions, _)
    board <= totals
    assume("varies", counter, rail)
    assume("varies", notes)


class Waiter(Wire):
    screens = roster("screen")
    take = input(order=int, dish=str, portions=int)
    say = input(text=str)

    Wire.fire(to, order, dish, portions) <~ take(order, dish, portions) & screens(to)
    Wire.remark(to, here, text) <~ say(text) & screens(to)


cluster = Cluster(screen=Screen * 3, waiter=Waiter * 2)
ORDERS = {"screen": "queue"}


def play(run):
    asked = [(r, ["soup", "pie", "fish"][r % 3], 1 + r % 4) for r in range(16)]
    for row in asked:
        run.insert(f"waiter-{row[0] % 2}", "take", row)
    for r in range(8):
        run.insert(f"waiter-{r % 2}", "say", (f"note {9 - r}",))
        run.go(0.02)
    run.quiet()
    for s in range(3):
        rail = sorted(run.rows(f"screen-{s}", "rail"))
        assert [row[0] for row in rail] == list(range(16))
        assert sorted(row[1:4] for row in rail) == asked
        notes = dict(run.rows(f"screen-{s}", "notes"))
        assert notes == {"waiter-0": "note 3", "waiter-1": "note 2"}
