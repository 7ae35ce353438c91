"""Whole small applications.  An operation is safe, unless the docstring calls it ordered."""

from datetime import date, datetime
from decimal import Decimal
from typing import Literal, NamedTuple

from bloomish import (
    Default, Key, Max, Min, Service, SetUnion, _, caller, const, count, counter, each, either,
    formatted, invariant, not_, notin, now, one_of, operation, or_zero, reference, scratch, size,
    sum_, table, variables, when,
)  # fmt: skip

a, b, c, i, k, m, n, p, t, u, v, w, x, xs = variables("a b c i k m n p t u v w x xs")


class Drug(NamedTuple):
    name: str
    milligrams: int


class Clinic(Service, offline=True):
    """ordered: hire dismiss"""

    staff = table(user=Key(str), role=Literal["doctor", "nurse", "desk"]).stale(seconds=30)
    plausible = const(kind=str, low=int, high=int)
    patients = table(
        id=Key(str), name=str, born=date, since=datetime, phone=Default(str | None, None)
    )
    visits = table(
        id=Key(str),
        patient=str,
        doctor=str,
        notes=str,
        at=datetime,
        amended=Default(datetime | None, None),
    )
    prescribed = table(visit=Key(str), line=Key(int), drug=str, milligrams=int)
    allergies = table(patient=Key(str), substance=Key(str), noted_by=SetUnion(str))
    vitals = table(patient=str, kind=str, value=int, by=str, at=float)
    of_patient = reference(visits, "patient", to=patients)
    of_visit = reference(prescribed, "visit", to=visits)
    allergic = reference(allergies, "patient", to=patients)
    no_dose = invariant(visit=str)

    hire = operation(user=str, role=Literal["doctor", "nurse", "desk"])
    dismiss = operation(user=str)
    register = operation(name=str, born=date).returns(id=str)
    change_phone = operation(patient=str, phone=str | None, late=True)
    record_visit = operation(patient=str, notes=str, drugs=list[Drug])
    amend = operation(visit=str, notes=str, late=True)
    note_allergy = operation(patient=str, substance=str)
    measure = operation(patient=str, kind=str, value=int)

    plausible <= [("pulse", 20, 250), ("weight", 1, 400)]
    no_dose(v) <= prescribed(visit=v, milligrams=n) & (n <= 0)
    staff(u, x) <+- hire(u, x)
    staff(u) <- dismiss(u)
    for op in (register, change_phone, note_allergy, measure):
        op.refuse("forbidden") <= notin(staff(caller(), _))
    for op in (record_visit, amend):
        op.refuse("forbidden") <= notin(staff(caller(), "doctor"))

    register.refuse("no name") <= register(name=t) & (t.strip() == "")
    patients(id=formatted("pat-{}", i), name=t.strip(), born=b, since=now().to_datetime()) <+ (
        register(t, b) & register.id(i)
    )
    register.answer(formatted("pat-{}", i)) <= register.id(i)
    patients(p).set(phone=t) <+ change_phone(p, t)
    visits(id=i, patient=p, doctor=caller(), notes=t, at=now().to_datetime()) <+ (
        record_visit(p, t, _) & record_visit.id(i)
    )
    prescribed(i, n, x.name, x.milligrams) <+ (
        record_visit(drugs=xs) & record_visit.id(i) & each(x, xs, position=n)
    )
    amend.refuse("not yours") <= amend(v, _) & visits(id=v, doctor=u) & (u != caller())
    visits(v).set(notes=t, amended=now().to_datetime()) <+ amend(v, t)
    allergies(p, t.lower(), {caller()}) <+ note_allergy(p, t)
    measure.refuse("unknown patient") <= measure(patient=p) & notin(patients(id=p))
    measure.refuse("implausible") <= measure(_, k, v) & plausible(k, a, b) & either(v < a, v > b)
    vitals(p, k, v, caller(), now()) <+ measure(p, k, v)


class School(Service, offline=True):
    """ordered: appoint release"""

    assistants = table(course=str, user=str).stale(seconds=60)
    courses = table(id=Key(str), title=str, teacher=str)
    enrolled = table(course=str, student=str)
    quizzes = table(id=Key(str), course=str, points=int)
    solutions = table(quiz=Key(str), question=Key(int), choice=int)
    attempts = table(
        id=Key(str), quiz=str, student=str, correct=int, at=float, bonus=Default(int, 0)
    )
    progress = table(course=Key(str), student=Key(str), lesson=Max(int))
    teaches = scratch(course=str, user=str)
    marked = scratch(attempt=str, correct=int)
    of_course = reference(enrolled, "course", to=courses)
    of_quiz = reference(attempts, "quiz", to=quizzes)
    too_generous = invariant(attempt=str)

    appoint = operation(course=str, user=str)
    release = operation(course=str, user=str)
    create_course = operation(title=str).returns(id=str)
    enroll = operation(course=str)
    create_quiz = operation(course=str, points=int, choices=list[int])
    take_quiz = operation(quiz=str, choices=list[int]).returns(correct=int)
    give_bonus = operation(attempt=str, points=int, late=True)
    finish_lesson = operation(course=str, lesson=int)

    teaches(c, u) <= courses(id=c, teacher=u)
    teaches(c, u) <= assistants(c, u)
    too_generous(a) <= attempts(id=a, quiz=k, bonus=n) & quizzes(id=k, points=m) & (n > m)
    for op in (appoint, release):
        op.refuse("forbidden") <= op(course=c) & notin(courses(id=c, teacher=caller()))
    assistants(c, u) <+ appoint(c, u)
    assistants(c, u) <- release(c, u)

    courses(i, t, caller()) <+ create_course(t) & create_course.id(i)
    create_course.answer(i) <= create_course.id(i)
    enrolled(c, caller()) <+ enroll(c)
    create_quiz.refuse("forbidden") <= create_quiz(course=c) & notin(teaches(c, caller()))
    create_quiz.refuse("empty") <= create_quiz(choices=xs) & (size(xs) == 0)
    quizzes(i, c, n) <+ create_quiz(c, n, _) & create_quiz.id(i)
    solutions(i, n, x) <+ create_quiz(choices=xs) & create_quiz.id(i) & each(x, xs, position=n)
    take_quiz.refuse("not enrolled") <= (
        take_quiz(quiz=k) & quizzes(id=k, course=c) & notin(enrolled(c, caller()))
    )
    marked(i, count()) <= (
        take_quiz(k, xs) & take_quiz.id(i) & or_zero(each(x, xs, position=n) & solutions(k, n, x))
    )
    attempts(id=i, quiz=k, student=caller(), correct=n, at=now()) <+ (
        take_quiz(quiz=k) & marked(i, n)
    )
    take_quiz.answer(n) <= take_quiz(_, _) & marked(_, n)
    give_bonus.refuse("forbidden") <= (
        give_bonus(attempt=a) & attempts(id=a, quiz=k) & quizzes(id=k, course=c)
        & notin(teaches(c, caller()))
    )
    attempts(a).set(bonus=n) <+ give_bonus(a, n)
    finish_lesson.refuse("not enrolled") <= finish_lesson(course=c) & notin(enrolled(c, caller()))
    progress(c, caller(), n) <+ finish_lesson(c, n)


class Share(NamedTuple):
    user: str
    cents: int


class Expenses(Service, offline=True):
    """ordered:"""

    groups = table(id=Key(str), name=str, currency=str)
    members = table(group=str, user=str)
    expenses = table(
        id=Key(str),
        group=str,
        payer=str,
        title=str,
        cents=int,
        at=datetime,
        disputed=Default(bool, False),
    )
    payments = table(id=Key(str), group=str, payer=str, payee=str, cents=int)
    balance = counter(group=str, user=str)
    net = scratch(group=str, cents=int)
    in_group = reference(members, "group", to=groups)
    of_payer = reference(expenses, ("group", "payer"), to=members)
    unbalanced = invariant(group=str)

    create_group = operation(name=str, currency=str, friends=list[str])
    invite = operation(group=str, user=str)
    rename = operation(group=str, name=str, late=True)
    spend = operation(group=str, title=str, shares=list[Share])
    settle = operation(group=str, payee=str, cents=int)
    dispute = operation(expense=str)

    net(k, sum_(n)) <= balance(k, _, n)
    unbalanced(k) <= net(k, n) & (n != 0)
    for op in (invite, rename, spend, settle):
        op.refuse("forbidden") <= op(group=k) & notin(members(k, caller()))

    create_group.refuse("currency") <= create_group(currency=c) & not_(one_of(c, ["EUR", "USD"]))
    groups(i, t, c) <+ create_group(t, c, _) & create_group.id(i)
    members(i, caller()) <+ create_group.id(i)
    members(i, u) <+ create_group(friends=xs) & create_group.id(i) & each(u, xs)
    members(k, u) <+ invite(k, u)
    groups(k).set(name=t) <+ rename(k, t)
    spend.refuse("stranger") <= spend(k, _, xs) & each(x, xs) & notin(members(k, x.user))
    expenses(i, k, caller(), t, sum_(x.cents), now().to_datetime()) <+ (
        spend(k, t, xs) & spend.id(i) & each(x, xs, position=_)
    )
    balance.add(k, x.user, -x.cents) <+ spend(k, _, xs) & each(x, xs, position=_)
    balance.add(k, caller(), x.cents) <+ spend(k, _, xs) & each(x, xs, position=_)
    settle.refuse("not positive") <= settle(cents=n) & (n <= 0)
    settle.refuse("stranger") <= settle(k, u, _) & notin(members(k, u))
    payments(i, k, caller(), u, n) <+ settle(k, u, n) & settle.id(i)
    balance.add(k, caller(), n) <+ settle(k, _, n)
    balance.add(k, u, -n) <+ settle(k, u, n)
    dispute.refuse("forbidden") <= (
        dispute(x) & expenses(id=x, group=k) & notin(members(k, caller()))
    )
    expenses(x).set(disputed=True) <+ dispute(x)


class Reading(NamedTuple):
    metric: str
    value: float
    at: datetime


class Fleet(Service, offline=True):
    """ordered: authorize expel"""

    technicians = table(user=str).stale(seconds=10)
    devices = table(id=Key(str), owner=str, name=str, model=str)
    readings = table(device=str, metric=str, at=datetime, value=float)
    extremes = table(device=Key(str), metric=Key(str), low=Min(float), high=Max(float))
    last_seen = table(device=Key(str), at=Max(float))
    samples = counter(device=str, day=date)
    alerts = table(
        id=Key(str), device=str, text=str, urgent=bool, at=float, seen=Default(bool, False)
    )
    tags = table(device=str, tag=str)
    may_manage = scratch(device=str, user=str)
    of_device = reference(alerts, "device", to=devices)
    tagged = reference(tags, "device", to=devices)

    authorize = operation(user=str)
    expel = operation(user=str)
    provision = operation(name=str | None, model=str).returns(id=str)
    report = operation(device=str, batch=list[Reading])
    ping = operation(device=str)
    acknowledge = operation(alerts=list[str])
    tag = operation(device=str, names=list[str], late=True)
    untag = operation(device=str, name=str, late=True)

    technicians(u) <+ authorize(u)
    technicians(u) <- expel(u)
    may_manage(k, u) <= devices(id=k, owner=u)
    may_manage(k, u) <= devices(id=k) & technicians(u)
    for op in (report, ping, tag, untag):
        op.refuse("forbidden") <= op(device=k) & notin(may_manage(k, caller()))

    devices("dev-" + i, caller(), when(t == None, m, t), m) <+ provision(t, m) & provision.id(i)
    provision.answer("dev-" + i) <= provision.id(i)
    report.refuse("too many") <= report(batch=xs) & (size(xs) > 500)
    readings(k, x.metric, x.at, x.value) <+ report(k, xs) & each(x, xs)
    extremes(k, x.metric, x.value, x.value) <+ report(k, xs) & each(x, xs)
    samples.add(k, x.at.date(), 1) <+ report(k, xs) & each(x, xs, position=_)
    alerts(id=i, device=k, text="hot", urgent=True, at=now()) <+ (
        report(k, xs) & report.id(i) & each(x, xs) & (x.metric == "celsius") & (x.value > 90.0)
    )
    last_seen(k, now()) <+ ping(k)
    acknowledge.refuse("forbidden") <= (
        acknowledge(xs) & each(a, xs) & alerts(id=a, device=k) & notin(may_manage(k, caller()))
    )
    alerts(a).set(seen=True) <+ acknowledge(xs) & each(a, xs)
    tags(k, t.lower()) <+ tag(k, xs) & each(t, xs)
    tags(k, t.lower()) <- untag(k, t)


class Photos(Service, offline=True):
    """ordered: ban pardon"""

    banned = table(user=str).stale(seconds=5)
    photos = table(id=Key(str), owner=str, url=str, caption=str, at=datetime)
    hashtags = table(tag=str, photo=str)
    uses = counter(tag=str)
    comments = table(id=Key(str), photo=str, parent=str | None, author=str, text=str, at=datetime)
    notices = table(user=Key(str), comment=Key(str), unread=Default(bool, True))
    reactions = table(photo=Key(str), user=Key(str), emoji=str)
    reports = table(photo=str, reporter=str, reason=str)
    of_photo = reference(comments, "photo", to=photos)
    in_thread = reference(comments, "parent", to=comments)
    of_comment = reference(notices, "comment", to=comments)
    reacted_to = reference(reactions, "photo", to=photos)
    other_thread = invariant(comment=str)

    ban = operation(user=str)
    pardon = operation(user=str)
    upload = operation(url=str, caption=str)
    reply = operation(photo=str, parent=str | None, text=str)
    mark_read = operation(comment=str)
    react = operation(photo=str, emoji=str, late=True)
    unreact = operation(photo=str, late=True)
    flag = operation(photo=str, reason=str).returns(owner=str)

    other_thread(c) <= comments(id=c, photo=p, parent=k) & comments(id=k, photo=x) & (p != x)
    banned(u) <+ ban(u)
    banned(u) <- pardon(u)
    for op in (upload, reply, react, flag):
        op.refuse("banned") <= banned(caller())

    upload.refuse("not https") <= upload(url=t) & not_(t.startswith("https://"))
    photos(i, caller(), x, t, now().to_datetime()) <+ upload(x, t) & upload.id(i)
    hashtags(w, i) <+ upload(caption=t) & upload.id(i) & each(w, t.split(" ")) & w.startswith("#")
    uses.add(w, 1) <+ upload(caption=t) & each(w, t.split(" "), position=_) & w.startswith("#")
    comments(i, p, k, caller(), t, now().to_datetime()) <+ reply(p, k, t) & reply.id(i)
    notices(user=u, comment=i) <+ (
        reply(photo=p) & reply.id(i) & photos(id=p, owner=u) & (u != caller())
    )
    notices(user=u, comment=i) <+ (
        reply(parent=k) & reply.id(i) & comments(id=k, author=u) & (u != caller())
    )
    notices(caller(), c).set(unread=False) <+ mark_read(c)
    reactions(p, caller(), x) <+- react(p, x)
    reactions(p, caller()) <- unreact(p)
    flag.refuse("no such photo") <= flag(photo=p) & notin(photos(id=p))
    reports(p, caller(), t) <+ flag(p, t)
    flag.answer(u) <= flag(photo=p) & photos(id=p, owner=u)


class Line(NamedTuple):
    item: str
    qty: int
    price: Decimal


class Purchasing(Service, offline=True):
    """ordered: empower ship"""

    buyers = table(user=Key(str), limit=Decimal).stale(seconds=60)
    suppliers = table(
        id=Key(str), name=str, country=str, contact=Default(str, ""), terms=Default(int, 30)
    )
    orders = table(id=Key(str), supplier=str, buyer=str, country=str, total=Decimal, on=date)
    lines = table(order=Key(str), position=Key(int), item=str, qty=int, price=Decimal)
    approvals = table(order=str, by=str)
    receipts = table(id=Key(str), order=str, item=str, qty=int, at=datetime)
    stock = counter(item=str)
    from_supplier = reference(orders, "supplier", to=suppliers)
    of_order = reference(lines, "order", to=orders)
    approved = reference(approvals, "order", to=orders)
    own_approval = invariant(order=str)
    unapproved = invariant(receipt=str)
    short = invariant(item=str)

    empower = operation(user=str, limit=Decimal)
    ship = operation(item=str, qty=int)
    add_supplier = operation(name=str, country=str)
    set_contact = operation(supplier=str, contact=str, late=True)
    set_terms = operation(supplier=str, days=int, late=True)
    order = operation(supplier=str, lines=list[Line]).returns(number=str)
    approve = operation(order=str)
    receive = operation(order=str, item=str, qty=int)

    own_approval(k) <= approvals(k, u) & orders(id=k, buyer=u)
    unapproved(i) <= receipts(id=i, order=k) & notin(approvals(k, _))
    short(x) <= stock(x, n) & (n < 0)
    buyers(u, m) <+- empower(u, m)
    stock.add(x, -n) <+ ship(x, n)
    for op in (add_supplier, set_contact, set_terms, order, approve):
        op.refuse("forbidden") <= notin(buyers(caller(), _))

    suppliers(id=i, name=t, country=c.upper()) <+ add_supplier(t, c) & add_supplier.id(i)
    suppliers(k).set(contact=t) <+ set_contact(k, t)
    set_terms.refuse("out of range") <= set_terms(days=n) & either(n < 0, n > 120)
    suppliers(k).set(terms=n) <+ set_terms(k, n)
    order.refuse("no such supplier") <= order(supplier=k) & notin(suppliers(id=k))
    order.refuse("empty") <= order(lines=xs) & (size(xs) == 0)
    orders(formatted("PO-{}", i), k, caller(), c, sum_(x.price * x.qty), now().to_date()) <+ (
        order(k, xs) & order.id(i) & suppliers(id=k, country=c) & each(x, xs, position=_)
    )
    lines(formatted("PO-{}", i), n, x.item, x.qty, x.price) <+ (
        order(lines=xs) & order.id(i) & each(x, xs, position=n)
    )
    order.answer(formatted("PO-{}", i)) <= order.id(i)
    approve.refuse("over your limit") <= (
        approve(k) & orders(id=k, total=t) & buyers(caller(), m) & (t > m)
    )
    approvals(k, caller()) <+ approve(k)
    receive.refuse("not positive") <= receive(qty=n) & (n <= 0)
    receive.refuse("not ordered") <= receive(k, x, _) & notin(lines(order=k, item=x))
    receipts(i, k, x, n, now().to_datetime()) <+ receive(k, x, n) & receive.id(i)
    stock.add(x, n) <+ receive(_, x, n)
