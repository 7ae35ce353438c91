"""Activating a phone line. A shop asks a front desk, which works out the two parts in a view.

The number registry and the card registry must both accept, or neither. The desk keeps a journal.

Expected (model-labelled): two-phase commit over numbers and cards, led by the desk; no log.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, function, here, input
from bloomish import notin, now, roster, scratch, table, variables

card, number, order, raw, shop, to = variables("card number order raw shop to")


@function
def digits(raw: str) -> str:
    return "".join(c for c in raw if c.isdigit())


class Wire(Program):
    activate = channel(to=Address, shop=Address, order=int, number=str, card=int)
    claim_number = channel(to=Address, shop=Address, order=int, number=str)
    claim_card = channel(to=Address, order=int, card=int)
    active = channel(to=Address, order=int, number=str)


class Desk(Wire):
    numbers = roster("numbers")
    cards = roster("cards")
    journal = table(order=int, at=float)
    line = scratch(shop=Address, order=int, number=str, card=int)

    line(shop, order, digits(raw), card) <= Wire.activate(_, shop, order, raw, card) & (card >= 0)
    journal(order, now()) <= Wire.activate(_, _, order, _, _)
    Wire.claim_number(to, shop, order, number) <~ line(shop, order, number, _) & numbers(to)
    Wire.claim_card(to, order, card) <~ line(_, order, _, card) & cards(to)
    assume("together", Wire.claim_number, Wire.claim_card)


class Numbers(Wire):
    used = table(number=Key(str), order=int)
    free = scratch(shop=Address, order=int, number=str)

    free(shop, order, number) <= Wire.claim_number(_, shop, order, number) & notin(used(number, _))
    used(number, order) <+ free(_, order, number)
    Wire.active(shop, order, number) <~ free(shop, order, number)
    assume("decides", used)


class Cards(Wire):
    used = table(card=Key(int), order=int)

    used(card, order) <+ Wire.claim_card(_, order, card) & notin(used(card, _))
    assume("decides", used)


class Shop(Wire):
    sell = input(desk=Address, order=int, number=str, card=int)
    lines = table(order=int, number=str)

    Wire.activate(to, here, order, raw, card) <~ sell(to, order, raw, card)
    lines(order, number) <= Wire.active(_, order, number)


cluster = Cluster(desk=Desk * 2, numbers=Numbers, cards=Cards, shop=Shop * 2)
ORDERS = {"numbers": "commit", "cards": "commit"}


def play(run):
    asked = {r: (f"555{r % 5}", r % 7) for r in range(18)}
    for r, (phone, chip) in asked.items():
        run.insert(f"shop-{r % 2}", "sell", (f"desk-{r // 2 % 2}", r, f"({phone})", chip))
    run.quiet()
    phones, chips = dict(run.rows("numbers-0", "used")), dict(run.rows("cards-0", "used"))
    won = sorted(phones.values())
    assert won and won == sorted(chips.values())
    assert all(phones[asked[r][0]] == r == chips[asked[r][1]] for r in won)
    told = sorted(run.rows("shop-0", "lines") + run.rows("shop-1", "lines"))
    assert told == [(r, asked[r][0]) for r in won]
    journal = run.rows("desk-0", "journal") + run.rows("desk-1", "journal")
    assert sorted(r for r, _at in journal) == list(asked)
