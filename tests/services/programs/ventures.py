"""Whole applications of further domains.  An operation is safe, unless it is called ordered."""

from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Literal, NamedTuple

from bloomish import (
    Bool, Default, Key, MapUnion, Max, Min, Service, SetUnion, _, avg, caller, const, count,
    counter, each, either, formatted, invariant, max_, notin, now, operation, reference, scratch,
    size, sum_, table, variables,
)  # fmt: skip

a, b, c, d, i, k, m, n, p, t, u, v, w, x, xs = variables("a b c d i k m n p t u v w x xs")


class Chat(Service, offline=True):
    """ordered: admit kick"""

    members = table(room=Key(str), user=Key(str), admin=bool).stale(seconds=10)
    rooms = table(id=Key(str), name=str, creator=str, topic=Default(str, ""))
    messages = table(
        id=Key(str), room=str, author=str, text=str, reply_to=str | None, at=datetime,
        deleted=Default(bool, False),
    )  # fmt: skip
    mentions = table(user=str, message=str)
    reactions = table(message=Key(str), emoji=Key(str), users=SetUnion(str))
    read_up_to = table(room=Key(str), user=Key(str), at=Max(datetime))
    in_room = reference(messages, "room", to=rooms)
    quoted = reference(messages, "reply_to", to=messages)
    reacted = reference(reactions, "message", to=messages)

    admit = operation(room=str, user=str, admin=bool)
    kick = operation(room=str, user=str)
    create_room = operation(name=str).returns(id=str)
    set_topic = operation(room=str, topic=str, late=True)
    send = operation(room=str, text=str, reply_to=str | None, mentioned=list[str]).returns(id=str)
    delete = operation(message=str)
    react = operation(message=str, emoji=str)
    mark_read = operation(room=str, at=datetime)

    for op in (admit, kick):
        op.refuse("forbidden") <= op(room=k) & notin(rooms(id=k, creator=caller()))
    members(k, u, a) <+- admit(k, u, a)
    members(k, u) <- kick(k, u)
    for op in (send, mark_read):
        op.refuse("not a member") <= op(room=k) & notin(members(k, caller(), _))

    rooms(i, t.strip(), caller()) <+ create_room(t) & create_room.id(i)
    create_room.answer(i) <= create_room.id(i)
    set_topic.refuse("not an admin") <= set_topic(room=k) & notin(members(k, caller(), True))
    rooms(k).set(topic=t) <+ set_topic(k, t)
    send.refuse("too long") <= send(text=t) & (size(t) > 4000)
    send.refuse("another room") <= send(room=k, reply_to=m) & messages(id=m, room=x) & (x != k)
    messages(i, k, caller(), t, m, now().to_datetime()) <+ send(k, t, m, _) & send.id(i)
    mentions(u, i) <+ send(mentioned=xs) & send.id(i) & each(u, xs) & (u != caller())
    send.answer(i) <= send.id(i)
    delete.refuse("not yours") <= delete(m) & notin(messages(id=m, author=caller()))
    messages(m).set(text="", deleted=True) <+ delete(m)
    react.refuse("not a member") <= (
        react(m, _) & messages(id=m, room=k) & notin(members(k, caller(), _))
    )
    reactions(m, x, {caller()}) <+ react(m, x)
    read_up_to(k, caller(), t) <+ mark_read(k, t)


class Person(NamedTuple):
    name: str
    email: str


class Sales(Service, offline=True):
    """ordered: onboard offboard"""

    reps = table(user=Key(str), region=str).stale(seconds=30)
    odds = const(stage=str, percent=int)
    companies = table(id=Key(str), name=str, region=str, website=Default(str | None, None))
    contacts = table(company=Key(str), email=Key(str), name=str)
    deals = table(
        id=Key(str), company=str, owner=str, value=Decimal, closes=date, stage=Default(str, "lead")
    )
    activities = table(id=Key(str), deal=str, kind=Literal["call", "mail"], minutes=int, at=float)
    touched = table(company=Key(str), first=Min(float), last=Max(float))
    pipeline = counter(region=str)
    works_at = reference(contacts, "company", to=companies)
    with_company = reference(deals, "company", to=companies)
    about = reference(activities, "deal", to=deals)
    unknown_stage = invariant(deal=str)

    onboard = operation(user=str, region=str)
    offboard = operation(user=str)
    add_company = operation(name=str, region=str, website=str | None).returns(id=str)
    add_contacts = operation(company=str, people=list[Person], late=True)
    open_deal = operation(company=str, value=Decimal, closes=date).returns(id=str)
    advance = operation(deal=str, stage=str, late=True).returns(expected=Decimal)
    reschedule = operation(deal=str, closes=date, late=True)
    log_activity = operation(deal=str, kind=Literal["call", "mail"], minutes=int)

    odds <= [("lead", 10), ("offer", 50), ("won", 100)]
    unknown_stage(d) <= deals(id=d, stage=x) & notin(odds(x, _))
    reps(u, x) <+- onboard(u, x)
    reps(u) <- offboard(u)
    add_company.refuse("forbidden") <= add_company(region=x) & notin(reps(caller(), x))
    for op in (add_contacts, open_deal):
        op.refuse("forbidden") <= (
            op(company=c) & companies(id=c, region=x) & notin(reps(caller(), x))
        )
    for op in (advance, reschedule, log_activity):
        op.refuse("not yours") <= op(deal=d) & notin(deals(id=d, owner=caller()))

    companies(i, t, x, w) <+ add_company(t, x, w) & add_company.id(i)
    add_company.answer(i) <= add_company.id(i)
    add_contacts.refuse("no such company") <= add_contacts(company=c) & notin(companies(id=c))
    contacts(c, p.email.lower(), p.name) <+- add_contacts(c, xs) & each(p, xs)
    open_deal.refuse("not positive") <= open_deal(value=v) & (v <= 0)
    deals(i, c, caller(), v, t) <+ open_deal(c, v, t) & open_deal.id(i)
    pipeline.add(x, 1) <+ open_deal(company=c) & companies(id=c, region=x)
    open_deal.answer(i) <= open_deal.id(i)
    deals(d).set(stage=x) <+ advance(d, x)
    advance.answer(v * n / 100) <= advance(d, x) & deals(id=d, value=v) & odds(x, n)
    deals(d).set(closes=t) <+ reschedule(d, t)
    activities(i, d, k, n, now()) <+ log_activity(d, k, n) & log_activity.id(i)
    touched(c, now(), now()) <+ log_activity(deal=d) & deals(id=d, company=c)


class Sample(NamedTuple):
    at: datetime
    watts: int


class Meters(Service, offline=True):
    """ordered: certify decertify"""

    installers = table(user=str).stale(seconds=60)
    sites = table(id=Key(str), owner=str, address=str)
    meters = table(
        id=Key(str), site=str, model=str, limit=int, label=Default(str, ""), since=datetime
    )
    samples = table(meter=str, at=datetime, watts=int)
    batches = table(id=Key(str), meter=str, size=int, mean=float, peak=int)
    energy = counter(site=str, day=date)
    overloads = table(meter=str, at=datetime)
    firmware = table(meter=Key(str), version=Max(int), crashed=Bool)
    commands = table(id=Key(str), meter=str, text=str, expires=float, done=Default(bool, False))
    at_site = reference(meters, "site", to=sites)
    measured = reference(samples, "meter", to=meters)
    commanded = reference(commands, "meter", to=meters)
    negative = invariant(site=str)

    certify = operation(user=str)
    decertify = operation(user=str)
    add_site = operation(address=str)
    install = operation(site=str, model=str, limit=int).returns(id=str)
    ingest = operation(meter=str, batch=list[Sample]).returns(accepted=int)
    boot = operation(meter=str, version=int, crashed=bool)
    command = operation(meter=str, text=str, seconds=int)
    confirm = operation(command=str)

    negative(p) <= energy(p, _, n) & (n < 0)
    installers(u) <+ certify(u)
    installers(u) <- decertify(u)
    sites(i, caller(), t) <+ add_site(t) & add_site.id(i)
    install.refuse("forbidden") <= notin(installers(caller()))
    meters(id="m-" + i, site=p, model=t, limit=n, since=now().to_datetime()) <+ (
        install(p, t, n) & install.id(i)
    )
    install.answer("m-" + i) <= install.id(i)
    for op in (ingest, boot):
        op.refuse("unknown meter") <= op(meter=m) & notin(meters(id=m))
    ingest.refuse("negative") <= ingest(_, xs) & each(x, xs) & (x.watts < 0)
    samples(m, x.at, x.watts) <+ ingest(m, xs) & each(x, xs)
    batches(i, m, count(), avg(x.watts), max_(x.watts)) <+ (
        ingest(m, xs) & ingest.id(i) & each(x, xs, position=_)
    )
    energy.add(p, x.at.date(), x.watts) <+ (
        ingest(m, xs) & each(x, xs, position=_) & meters(id=m, site=p)
    )
    overloads(m, x.at) <+ ingest(m, xs) & each(x, xs) & meters(id=m, limit=n) & (x.watts > n)
    ingest.answer(size(xs)) <= ingest(_, xs)
    firmware(m, v, c) <+ boot(m, v, c)
    command.refuse("not yours") <= (
        command(meter=m) & meters(id=m, site=p) & notin(sites(p, caller(), _))
    )
    commands(i, m, t, now() + n) <+ command(m, t, n) & command.id(i)
    commands(c).set(done=True) <+ confirm(c)


class Item(NamedTuple):
    product: str
    quantity: int


class Billing(Service, offline=True):
    """ordered: authorize deauthorize"""

    clerks = table(user=str).stale(seconds=30)
    taxes = const(country=str, percent=int)
    customers = table(id=Key(str), name=str, country=str, email=str)
    products = table(id=Key(str), name=str, cents=int)
    invoices = table(id=Key(str), customer=str, net=int, tax=int, due=date)
    lines = table(invoice=Key(str), position=Key(int), product=str, quantity=int)
    payments = table(id=Key(str), invoice=str, cents=int, at=datetime)
    owed = counter(customer=str)
    usage = counter(customer=str, product=str)
    priced = scratch(net=int)
    billed = reference(invoices, "customer", to=customers)
    of_invoice = reference(lines, "invoice", to=invoices)
    sold = reference(lines, "product", to=products)
    paid = reference(payments, "invoice", to=invoices)

    authorize = operation(user=str)
    deauthorize = operation(user=str)
    add_customer = operation(name=str, country=str, email=str).returns(id=str)
    change_email = operation(customer=str, email=str, late=True)
    add_product = operation(name=str, cents=int)
    invoice = operation(customer=str, items=list[Item], due=date).returns(id=str, net=int)
    pay = operation(invoice=str, cents=int)
    meter = operation(customer=str, used=MapUnion(str, Max(int)))

    taxes <= [("DE", 19), ("FR", 20)]
    clerks(u) <+ authorize(u)
    clerks(u) <- deauthorize(u)
    for op in (add_customer, change_email, add_product, invoice):
        op.refuse("forbidden") <= notin(clerks(caller()))

    add_customer.refuse("country") <= add_customer(country=c) & notin(taxes(c, _))
    customers(i, t, c, x.lower()) <+ add_customer(t, c, x) & add_customer.id(i)
    add_customer.answer(i) <= add_customer.id(i)
    customers(k).set(email=x.lower()) <+ change_email(k, x)
    products(i, t, n) <+ add_product(t, n) & add_product.id(i)
    invoice.refuse("no such customer") <= invoice(customer=k) & notin(customers(id=k))
    invoice.refuse("no such product") <= (
        invoice(items=xs) & each(x, xs) & notin(products(id=x.product))
    )
    priced(sum_(c * x.quantity)) <= (
        invoice(items=xs) & each(x, xs, position=_) & products(id=x.product, cents=c)
    )
    invoices("INV-" + i, k, n, n * p // 100, t) <+ (
        invoice(k, _, t) & invoice.id(i) & priced(n) & customers(id=k, country=c) & taxes(c, p)
    )
    lines("INV-" + i, n, x.product, x.quantity) <+ (
        invoice(items=xs) & invoice.id(i) & each(x, xs, position=n)
    )
    owed.add(k, n) <+ invoice(customer=k) & priced(n)
    invoice.answer("INV-" + i, n) <= invoice.id(i) & priced(n)
    pay.refuse("not positive") <= pay(_, n) & (n <= 0)
    payments(i, k, n, now().to_datetime()) <+ pay(k, n) & pay.id(i)
    owed.add(c, -n) <+ pay(k, n) & invoices(id=k, customer=c)
    meter.refuse("no such customer") <= meter(k, _) & notin(customers(id=k))
    usage.add(k, p, n) <+ meter(k, xs) & each(p, n, xs)


class Library(Service, offline=True):
    """ordered: employ retire lend"""

    librarians = table(user=str).stale(seconds=60)
    books = table(id=Key(str), title=str, year=int | None, summary=Default(str, ""))
    authors = table(book=Key(str), position=Key(int), name=str)
    words = table(word=str, book=str)
    copies = table(id=Key(str), book=str, shelf=str)
    loans = table(copy=Key(str), reader=str, due=date)
    reviews = table(book=Key(str), reader=Key(str), stars=int, text=str)
    wishes = table(reader=str, book=str)
    owned = counter(book=str)
    written = reference(authors, "book", to=books)
    copy_of = reference(copies, "book", to=books)
    lent = reference(loans, "copy", to=copies)
    reviewed = reference(reviews, "book", to=books)
    wished = reference(wishes, "book", to=books)
    bad_stars = invariant(book=str)

    employ = operation(user=str)
    retire = operation(user=str)
    lend = operation(copy=str, reader=str, due=date)
    catalogue = operation(title=str, year=int | None, authors=list[str]).returns(id=str)
    summarize = operation(book=str, summary=str, late=True)
    acquire = operation(book=str, shelf=str).returns(barcode=str)
    reshelve = operation(copies=list[str], shelf=str, late=True)
    review = operation(book=str, stars=int, text=str, late=True)
    wish = operation(book=str)

    bad_stars(b) <= reviews(book=b, stars=n) & either(n < 1, n > 5)
    librarians(u) <+ employ(u)
    librarians(u) <- retire(u)
    for op in (lend, catalogue, summarize, acquire, reshelve):
        op.refuse("forbidden") <= notin(librarians(caller()))
    loans(c, u, d) <+ lend(c, u, d)

    catalogue.refuse("from the future") <= catalogue(year=n) & (n > 2100)
    books(i, t, n) <+ catalogue(t, n, _) & catalogue.id(i)
    authors(i, n, x) <+ catalogue(authors=xs) & catalogue.id(i) & each(x, xs, position=n)
    words(w, i) <+ catalogue(title=t) & catalogue.id(i) & each(w, t.lower().split())
    catalogue.answer(i) <= catalogue.id(i)
    books(b).set(summary=t) <+ summarize(b, t)
    copies(formatted("C{}", i), b, x) <+ acquire(b, x) & acquire.id(i)
    owned.add(b, 1) <+ acquire(b, _)
    acquire.answer(formatted("C{}", i)) <= acquire.id(i)
    copies(c).set(shelf=x) <+ reshelve(xs, x) & each(c, xs)
    reviews(b, caller(), n, t) <+- review(b, n, t)
    wishes(caller(), b) <+ wish(b)


class Tours(Service, offline=True):
    """ordered: engage discharge book"""

    guides = table(user=str).stale(seconds=20)
    tours = table(id=Key(str), guide=str, title=str, price=Decimal, seats=int)
    dates = table(tour=str, start=datetime)
    bookings = table(
        id=Key(str), tour=str, start=datetime, guest=str, people=int,
        diet=Default(str | None, None), arrived=Default(bool, False),
    )  # fmt: skip
    waiting = table(tour=Key(str), start=Key(datetime), guest=Key(str), since=Min(float))
    tips = table(id=Key(str), booking=str, guide=str, amount=Decimal, fee=Decimal)
    taken = scratch(tour=str, start=datetime, people=int)
    of_tour = reference(dates, "tour", to=tours)
    on_date = reference(bookings, ("tour", "start"), to=dates)
    waits_for = reference(waiting, ("tour", "start"), to=dates)
    overbooked = invariant(tour=str)

    engage = operation(user=str)
    discharge = operation(user=str)
    book = operation(tour=str, start=datetime, people=int)
    offer = operation(title=str, price=Decimal, seats=int).returns(id=str)
    add_dates = operation(tour=str, first=datetime, weeks=list[int])
    set_diet = operation(booking=str, diet=str | None, late=True)
    check_in = operation(booking=str)
    wait = operation(tour=str, start=datetime)
    tip = operation(booking=str, amount=Decimal)

    taken(k, t, sum_(n)) <= bookings(tour=k, start=t, people=n)
    overbooked(k) <= taken(k, _, n) & tours(id=k, seats=m) & (n > m)
    guides(u) <+ engage(u)
    guides(u) <- discharge(u)
    book.refuse("nobody") <= book(people=n) & (n < 1)
    bookings(i, k, t, caller(), n) <+ book(k, t, n) & book.id(i)

    offer.refuse("forbidden") <= notin(guides(caller()))
    tours(i, caller(), t, p, n) <+ offer(t, p, n) & offer.id(i)
    offer.answer(i) <= offer.id(i)
    add_dates.refuse("not yours") <= add_dates(tour=k) & notin(tours(id=k, guide=caller()))
    dates(k, t + n * timedelta(weeks=1)) <+ add_dates(k, t, xs) & each(n, xs)
    for op in (set_diet, tip):
        op.refuse("not yours") <= op(booking=b) & notin(bookings(id=b, guest=caller()))
    bookings(b).set(diet=x) <+ set_diet(b, x)
    check_in.refuse("not the guide") <= (
        check_in(b) & bookings(id=b, tour=k) & notin(tours(id=k, guide=caller()))
    )
    bookings(b).set(arrived=True) <+ check_in(b)
    waiting(k, t, caller(), now()) <+ wait(k, t)
    tips(i, b, u, v, (v * Decimal("0.03")).round(2)) <+ (
        tip(b, v) & tip.id(i) & bookings(id=b, tour=k) & tours(id=k, guide=u)
    )
