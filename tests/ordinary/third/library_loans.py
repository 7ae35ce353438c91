"""Three replicated desks lend each book to one reader at a time, and take it back.

Expected (model-labelled): one log at the desks for borrowing and returning; nothing at kiosks.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, here, input, notin, output
from bloomish import assume, roster, table, variables

book, desk, kiosk, reader = variables("book desk kiosk reader")


class Wire(Program):
    borrow = channel(to=Address, kiosk=Address, book=str, reader=str)
    give_back = channel(to=Address, book=str, reader=str)
    answer = channel(to=Address, book=str, reader=str, lent=bool)


class Desk(Wire):
    loans = table(book=Key(str), reader=str, durable=True)
    assume("copies", loans)

    loans(book, reader) <+ Wire.borrow(_, _, book, reader) & notin(loans(book, _))
    Wire.answer(kiosk, book, reader, True) <~ (
        Wire.borrow(_, kiosk, book, reader) & notin(loans(book, _)))
    Wire.answer(kiosk, book, reader, False) <~ Wire.borrow(_, kiosk, book, reader) & loans(book, _)
    loans(book, reader) <- Wire.give_back(_, book, reader) & loans(book, reader)


class Kiosk(Wire):
    desks = roster("desk")
    take = input(book=str, reader=str)
    bring = input(book=str, reader=str)
    lent = output(book=str, reader=str)

    Wire.borrow(desk, here, book, reader) <~ take(book, reader) & desks(desk)
    Wire.give_back(desk, book, reader) <~ bring(book, reader) & desks(desk)
    lent(book, reader) <= Wire.answer(_, book, reader, True)


cluster = Cluster(desk=Desk * 3, kiosk=Kiosk * 2)
ORDERS = {"desk": "log"}


def play(run):
    run.insert("kiosk-0", "take", ("emma", "ada"), ("ulysses", "ada"))
    run.insert("kiosk-1", "take", ("emma", "bo"))
    run.quiet()
    loans = [sorted(run.rows(f"desk-{i}", "loans")) for i in range(3)]
    assert loans[0] == loans[1] == loans[2] and len(loans[0]) == 2
    told = {tuple(row) for i in range(2) for row in run.outputs(f"kiosk-{i}", "lent")}
    assert told <= set(loans[0])
    run.insert("kiosk-0", "bring", ("ulysses", "ada"))
    run.insert("kiosk-1", "bring", ("emma", "cy"))
    run.quiet()
    for i in range(3):
        assert run.rows(f"desk-{i}", "loans") == loans[0][:1]
