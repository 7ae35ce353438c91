"""Small applications.  All 36 operations that change no permission are safe without the log."""

from datetime import date, datetime
from decimal import Decimal
from typing import Literal, NamedTuple

from bloomish import (
    Default, Key, Max, Min, Service, SetUnion, _, caller, counter, each, formatted, invariant,
    notin, now, operation, reference, scratch, sum_, table, variables,
)  # fmt: skip

a, b, i, k, m, n, t, u, x, lines = variables("a b i k m n t u x lines")


class Item(NamedTuple):
    product: str
    quantity: int


class Helpdesk(Service):
    """free: open reply escalate resolve watch rate attach"""

    agents = table(user=Key(str)).stale(seconds=5)
    tickets = table(
        id=Key(str), author=str, title=str, at=datetime,
        urgent=Default(bool, False), resolved=Default(bool, False),
    )  # fmt: skip
    replies = table(ticket=Key(str), id=Key(str), author=str, text=str, at=datetime)
    watchers = table(ticket=str, user=str)
    ratings = table(ticket=Key(str), stars=Max(int))
    files = table(ticket=Key(str), names=SetUnion(str))
    of_ticket = reference(replies, "ticket", to=tickets)
    watched = reference(watchers, "ticket", to=tickets)
    open = operation(title=str).returns(id=str)
    reply = operation(ticket=str, text=str)
    escalate = operation(ticket=str)
    resolve = operation(ticket=str)
    watch = operation(ticket=str)
    rate = operation(ticket=str, stars=int)
    attach = operation(ticket=str, names=list[str])
    hire = operation()
    fire = operation(user=str)

    agents(caller()) <+ hire()
    agents(u) <- fire(u)
    tickets("T-" + k, caller(), x, now().to_datetime()) <+ open(x) & open.id(k)
    open.answer("T-" + k) <= open.id(k)
    replies(a, k, caller(), x, now().to_datetime()) <+ reply(a, x) & reply.id(k)
    for op in (escalate, resolve):
        op.refuse("forbidden") <= notin(agents(caller()))
    tickets(k).set(urgent=True) <+ escalate(k)
    tickets(k).set(resolved=True) <+ resolve(k)
    watchers(k, caller()) <+ watch(k)
    rate.refuse("one to five") <= rate(_, n) & ((n < 1) | (n > 5))
    ratings(k, n) <+ rate(k, n)
    files(k, {x}) <+ attach(k, lines) & each(x, lines)


class Purchasing(Service):
    """free: add_product order receive approve comment invoice"""

    products = table(product=Key(str))
    orders = table(id=Key(str), day=date, approved=Default(bool, False))
    order_lines = table(order=Key(str), line=Key(int), product=str, quantity=int)
    comments = table(id=Key(str), order=str, text=str)
    invoices = table(number=Key(str), order=str, amount=Decimal)
    stock = counter(product=str)
    of_order = reference(order_lines, "order", to=orders)
    of_product = reference(order_lines, "product", to=products)
    about = reference(comments, "order", to=orders)
    billed = reference(invoices, "order", to=orders)
    negative = invariant(product=str)
    add_product = operation(product=str)
    order = operation(items=list[Item])
    receive = operation(items=list[Item])
    approve = operation(order=str)
    comment = operation(order=str, text=str)
    invoice = operation(order=str, amount=Decimal)

    negative(k) <= stock(k, n) & (n < 0)
    products <+ add_product
    orders("PO-" + k, now().to_datetime().date()) <+ order(_) & order.id(k)
    order_lines("PO-" + k, i, x, n) <+ (
        order(lines) & order.id(k) & each(Item(x, n), lines, position=i)
    )
    receive.refuse("not positive") <= receive(lines) & each(Item(_, n), lines) & (n <= 0)
    stock.add(x, n) <+ receive(lines) & each(Item(x, n), lines, position=_)
    orders(k).set(approved=True) <+ approve(k)
    comments(k, a, x) <+ comment(a, x) & comment.id(k)
    invoices(formatted("INV-{}", k), a, n) <+ invoice(a, n) & invoice.id(k)


class Fleet(Service):
    """free: register report alarm acknowledge retire odometer first_seen"""

    devices = table(device=Key(str), retired=Default(bool, False))
    readings = table(device=str, at=float, value=float)
    alarms = table(id=Key(str), device=str, level=Literal["low", "high"], seen=Default(bool, False))
    distance = table(device=Key(str), km=Max(int))
    earliest = table(device=Key(str), at=Min(datetime))
    raised_by = reference(alarms, "device", to=devices)
    register = operation().returns(device=str)
    report = operation(device=str, value=float)
    alarm = operation(device=str, level=Literal["low", "high"])
    acknowledge = operation(id=str)
    retire = operation(device=str)
    odometer = operation(device=str, km=int)
    first_seen = operation(device=str, at=datetime)

    devices("dev-" + k) <+ register.id(k)
    register.answer("dev-" + k) <= register.id(k)
    for op in (report, odometer):
        op.refuse("unknown") <= op(device=k) & notin(devices(device=k))
    readings(k, now(), x) <+ report(k, x)
    alarms(k, a, x) <+ alarm(a, x) & alarm.id(k)
    alarms(k).set(seen=True) <+ acknowledge(k)
    devices(k).set(retired=True) <+ retire(k)
    distance(k, n) <+ odometer(k, n)
    earliest(k, t) <+ first_seen(k, t)


class Books(Service):
    """free: open_account post reconcile annotate charge"""

    accounts = table(account=Key(str))
    entries = table(
        id=Key(str), side=Key(Literal["debit", "credit"]), account=str, amount=Decimal, at=datetime
    )
    reconciled = table(id=str)
    notes = table(id=Key(str), entry=str, text=str)
    fees = counter(account=str)
    income = counter(kind=str)
    debits = scratch(amount=Decimal)
    credits = scratch(amount=Decimal)
    charged = scratch(cents=int)
    earned = scratch(cents=int)
    unbalanced = invariant(debits=Decimal, credits=Decimal)
    leaking = invariant(charged=int, earned=int)
    booked_to = reference(entries, "account", to=accounts)
    open_account = operation(account=str)
    post = operation(debit=str, credit=str, amount=Decimal)
    reconcile = operation(entry=str)
    annotate = operation(entry=str, text=str)
    charge = operation(account=str, kind=str, cents=int)

    debits(sum_(n)) <= entries(side="debit", amount=n)
    credits(sum_(n)) <= entries(side="credit", amount=n)
    unbalanced(n, m) <= debits(n) & credits(m) & (n != m)
    charged(sum_(n)) <= fees(_, n)
    earned(sum_(n)) <= income(_, n)
    leaking(n, m) <= charged(n) & earned(m) & (n != m)
    accounts <+ open_account
    entries(k, "debit", a, n, now().to_datetime()) <+ post(a, _, n) & post.id(k)
    entries(k, "credit", b, n, now().to_datetime()) <+ post(_, b, n) & post.id(k)
    for op in (reconcile, annotate):
        op.refuse("no such entry") <= op(entry=k) & notin(entries(id=k))
    reconciled(k) <+ reconcile(k)
    notes(k, a, x) <+ annotate(a, x) & annotate.id(k)
    fees.add(a, n) <+ charge(a, _, n)
    income.add(x, n) <+ charge(_, x, n)


class School(Service):
    """free: create enrol submit attend complete publish"""

    teachers = table(user=Key(str)).stale(seconds=30)
    courses = table(id=Key(str), teacher=str, title=str, published=Default(bool, False))
    enrolled = table(course=str, student=str)
    submissions = table(id=Key(str), course=str, student=str, text=str, at=datetime)
    attendance = table(course=str, student=str, day=date)
    progress = table(course=Key(str), student=Key(str), lessons=SetUnion(int))
    of_course = reference(enrolled, "course", to=courses)
    create = operation(title=str).returns(id=str)
    publish = operation(course=str)
    enrol = operation(course=str)
    submit = operation(course=str, text=str)
    attend = operation(course=str)
    complete = operation(course=str, lesson=int)
    appoint = operation(user=str)

    teachers <+ appoint
    create.refuse("forbidden") <= notin(teachers(caller()))
    courses(formatted("course-{}", k), caller(), x) <+ create(x) & create.id(k)
    create.answer(formatted("course-{}", k)) <= create.id(k)
    publish.refuse("not yours") <= publish(k) & notin(courses(k, teacher=caller()))
    courses(k).set(published=True) <+ publish(k)
    enrol.refuse("not published") <= enrol(k) & notin(courses(k, published=True))
    enrolled(k, caller()) <+ enrol(k)
    for op in (submit, attend, complete):
        op.refuse("not enrolled") <= op(course=k) & notin(enrolled(k, caller()))
    submissions(a, k, caller(), x, now().to_datetime()) <+ submit(k, x) & submit.id(a)
    attendance(k, caller(), now().to_datetime().date()) <+ attend(k)
    progress(k, caller(), {n}) <+ complete(k, n)


class Chat(Service):
    """free: say react retract read pin"""

    members = table(room=Key(str), user=Key(str)).stale(seconds=10)
    messages = table(
        room=Key(str), id=Key(str), author=str, text=str, at=float, pinned=Default(bool, False)
    )
    reactions = table(room=str, message=str, user=str, icon=str)
    read_up_to = table(room=Key(str), user=Key(str), at=Max(float))
    to_message = reference(reactions, ("room", "message"), to=messages)
    say = operation(room=str, text=str).returns(id=str)
    react = operation(room=str, message=str, icon=str)
    retract = operation(room=str, message=str)
    pin = operation(room=str, message=str)
    read = operation(room=str, at=float)
    admit = operation(room=str, user=str)
    ban = operation(room=str, user=str)

    members <+ admit
    members(a, u) <- ban(a, u)
    for op in (say, react, retract, pin, read):
        op.refuse("forbidden") <= op(room=a) & notin(members(a, caller()))
    messages(a, "m" + k, caller(), x, now()) <+ say(a, x) & say.id(k)
    say.answer("m" + k) <= say.id(k)
    reactions(a, k, caller(), x) <+ react(a, k, x)
    retract.refuse("not yours") <= retract(a, k) & notin(messages(a, k, author=caller()))
    messages(a, k).set(text="") <+ retract(a, k)
    messages(a, k).set(pinned=True) <+ pin(a, k)
    read_up_to(a, caller(), t) <+ read(a, t)
