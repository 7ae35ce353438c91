"""A clinic books an operation only if a theatre slot and enough blood can both be reserved.

Expected (model-labelled): two-phase commit between the theatre and the blood depot. The note to
the journal is sent whatever the outcome, and needs no order.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, input, notin, roster
from bloomish import assume, table, variables

group, have, node, patient, slot, units = variables("group have node patient slot units")


class Wire(Program):
    book = channel(to=Address, slot=int, patient=str)
    draw = channel(to=Address, patient=str, group=str, units=int)
    note = channel(to=Address, patient=str, slot=int)


class Theatre(Wire):
    slots = table(slot=Key(int), patient=str, durable=True)

    slots(slot, patient) <+ Wire.book(_, slot, patient) & notin(slots(slot, _))
    assume("decides", slots)


class Depot(Wire):
    donate = input(group=str, units=int)
    stock = table(group=Key(str), units=int, durable=True)

    stock <= [("A", 5), ("O", 1)]
    stock(group, have + units) <+- donate(group, units) & stock(group, have)
    stock(group, have - units) <+- (
        Wire.draw(_, _, group, units) & stock(group, have) & (have >= units))
    assume("decides", stock)


class Journal(Wire):
    asked = table(patient=str, slot=int, durable=True)

    asked(patient, slot) <= Wire.note(_, patient, slot)


class Clinic(Wire):
    theatres = roster("theatre")
    depots = roster("depot")
    journals = roster("journal")
    operate = input(patient=str, slot=int, group=str, units=int)
    assume("together", Wire.book, Wire.draw)

    Wire.book(node, slot, patient) <~ operate(patient, slot, _, _) & theatres(node)
    Wire.draw(node, patient, group, units) <~ operate(patient, _, group, units) & depots(node)
    Wire.note(node, patient, slot) <~ operate(patient, slot, _, _) & journals(node)


cluster = Cluster(theatre=Theatre, depot=Depot, journal=Journal, clinic=Clinic * 2)
ORDERS = {"theatre": "commit", "depot": "commit"}


def play(run):
    run.insert("clinic-0", "operate", ("ada", 1, "A", 2), ("cy", 2, "O", 9))
    run.insert("clinic-1", "operate", ("bo", 1, "A", 3))
    run.insert("depot-0", "donate", ("A", 1))
    run.quiet()
    slots = run.rows("theatre-0", "slots")
    assert slots in ([(1, "ada")], [(1, "bo")])
    assert dict(run.rows("depot-0", "stock")) == {"A": 4 if slots[0][1] == "ada" else 3, "O": 1}
    assert len(run.rows("journal-0", "asked")) == 3
