"""An enrolment takes a seat at the faculty and a credit at the registry, and leaves an audit row.

Expected (model-labelled): atomic commit across faculty, registry and auditor: without a seat or a
credit, nothing happens anywhere. Portals only start the transactions, and need no order.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, output, roster, table,
    variables,
)

course, form, n, portal, student, to = variables("course form n portal student to")


class Wire(Program):
    seat = channel(to=Address, portal=Address, form=int, course=int)
    credit = channel(to=Address, form=int, student=int)
    note = channel(to=Address, form=int, student=int, course=int)
    welcome = channel(to=Address, form=int)


class Portal(Wire):
    faculties = roster("faculty")
    registries = roster("registry")
    auditors = roster("auditor")
    enrol = input(form=int, student=int, course=int)
    confirmed = output(form=int)
    assume("together", Wire.seat, Wire.credit, Wire.note)

    Wire.seat(to, here, form, course) <~ enrol(form, _, course) & faculties(to)
    Wire.credit(to, form, student) <~ enrol(form, student, _) & registries(to)
    Wire.note(to, form, student, course) <~ enrol(form, student, course) & auditors(to)
    confirmed(form) <= Wire.welcome(_, form)


class Faculty(Wire):
    seats = table(course=Key(int), left=int, durable=True)

    seats <= [(i, 3) for i in range(4)]
    seats(course, n - 1) <+- Wire.seat(_, _, _, course) & seats(course, n) & (n > 0)
    Wire.welcome(portal, form) <~ Wire.seat(_, portal, form, course) & seats(course, n) & (n > 0)
    assume("decides", seats)


class Registry(Wire):
    credits = table(student=Key(int), left=int, durable=True)

    credits <= [(i, 2) for i in range(5)]
    credits(student, n - 1) <+- Wire.credit(_, _, student) & credits(student, n) & (n > 0)
    assume("decides", credits)


class Auditor(Wire):
    audit = table(form=int, student=int, course=int, durable=True)

    audit(form, student, course) <+ Wire.note(_, form, student, course)


cluster = Cluster(portal=Portal * 2, faculty=Faculty, registry=Registry, auditor=Auditor)
ORDERS = {"faculty": "commit", "registry": "commit", "auditor": "commit"}


def play(run):
    forms = [(i, i % 5, i // 5) for i in range(20)]
    for row in forms:
        run.insert(f"portal-{row[0] % 2}", "enrol", row)
        run.go(0.005)
    run.quiet()
    audit = run.rows("auditor-0", "audit")
    seats = {c: 3 - sum(row[2] == c for row in audit) for c in range(4)}
    credits = {s: 2 - sum(row[1] == s for row in audit) for s in range(5)}
    assert set(audit) <= set(forms) and min(*seats.values(), *credits.values()) >= 0
    assert dict(run.rows("faculty-0", "seats")) == seats, "transactions are whole"
    assert dict(run.rows("registry-0", "credits")) == credits, "transactions are whole"
    for f, s, c in set(forms) - set(audit):
        assert seats[c] == 0 or credits[s] == 0, f"form {f} was refused without a reason"
    shown = {row[0] for p in range(2) for row in run.outputs(f"portal-{p}", "confirmed")}
    assert shown <= {row[0] for row in audit}, "only real enrolments are confirmed"
