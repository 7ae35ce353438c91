"""Thirty calls of a job queue, a directory, a chat, a game, a shop and a file tree."""
# ruff: noqa: E711

from bloomish import (
    Cluster,
    Key,
    Service,
    _,
    count,
    each,
    formatted,
    invariant,
    max_,
    notin,
    operation,
    query,
    scratch,
    sum_,
    table,
    variables,
    when,
)

at, due, end, id_, mark, n, name, numbers = variables("at due end id_ mark n name numbers")
other, parent, room, start, text, user = variables("other parent room start text user")


# fmt: off
class Everyday(Service):
    fill = operation(numbers=list[int], ordered=True)
    numbered = scratch(n=int)
    numbered(n) <= fill(numbers) & each(n, numbers)

    jobs = table(id=Key(int), due=int | None, priority=int, done=bool)
    jobs(n, when(n % 7 == 0, None, n), n % 3, n % 2 == 0) <+ numbered(n)
    job = query(id=int).returns(priority=int)
    job.answer(n) <= job(id_) & jobs(id_, _, n, _)
    next_jobs = query().returns(due=int | None, id=int).first(5, by="due")
    next_jobs.answer(due, id_) <= next_jobs() & jobs(id_, due, _, False) & (due != None)
    last_jobs = query().returns(due=int | None, id=int).first(5, by="-due")
    last_jobs.answer(due, id_) <= last_jobs() & jobs(id_, due, _, _)
    undated_first = query().returns(due=int | None, id=int).first(5, by="due")
    undated_first.answer(due, id_) <= undated_first() & jobs(id_, due, _, _)
    urgent = query().returns(priority=int, id=int).first(5, by="-priority")
    urgent.answer(n, id_) <= urgent() & jobs(id_, _, n, _)
    agenda = query().returns(n=int, due=int | None, id=int).first(5, by=("n", "-due"))
    agenda.answer(n, due, id_) <= agenda() & jobs(id_, due, n, _)
    open_first = query().returns(done=bool, id=int).first(5, by="done")
    open_first.answer(n, id_) <= open_first() & jobs(id_, _, _, n)
    overdue = query(at=int).returns(id=int)
    overdue.answer(id_) <= overdue(at) & jobs(id_, due, _, _) & (due < at)

    users = table(id=Key(int), name=str)
    users(n, formatted("Customer {}.", n)) <+ numbered(n)
    log_in = query(name=str).returns(id=int)
    log_in.answer(id_) <= log_in(text) & users(id_, name) & (name.lower() == text)
    by_prefix = query(text=str).returns(id=int)
    by_prefix.answer(id_) <= by_prefix(text) & users(id_, name) & name.startswith(text)
    in_any_case = query(text=str).returns(id=int)
    in_any_case.answer(id_) <= in_any_case(text) & users(id_, name) & name.lower().startswith(text)
    complete = query(text=str).returns(name=str).first(5, by="name")
    complete.answer(name) <= complete(text) & users(_, name) & name.startswith(text)
    names_after = query(text=str).returns(name=str).first(5, by="name")
    names_after.answer(name) <= names_after(text) & users(_, name) & (name > text)

    messages = table(id=Key(int), room=int, at=int)
    marks = table(user=Key(int), room=Key(int), at=int)
    messages(n, n % 2, 0 - n) <+ numbered(n)
    marks(n, 0, 0 - n) <+ numbered(n)
    latest = query(room=int).returns(at=int, id=int).first(5, by="-at")
    latest.answer(at, id_) <= latest(room) & messages(id_, room, at)
    unread = query(user=int).returns(n=int)
    unread.answer(count()) <= (
        unread(user) & marks(user, room, mark) & messages(_, room, at) & (at > mark)
    )
    seen = query(user=int).returns(at=int, id=int).first(5, by="-at")
    seen.answer(at, id_) <= (
        seen(user) & marks(user, room, mark) & messages(id_, room, at) & (at <= mark)
    )
    has_history = query(user=int).returns(room=int)
    has_history.answer(room) <= (
        has_history(user) & marks(user, room, mark) & messages(_, room, at) & (at < mark)
    )
    was_active = query(start=int, end=int).returns(yes=bool)
    was_active.answer(True) <= (
        was_active(start, end) & messages(_, _, at) & (start <= at) & (at < end)
    )
    last_time = query(room=int).returns(at=int)
    last_time.answer(max_(at)) <= last_time(room) & messages(_, room, at)
    read = operation(user=int, at=int, ordered=True)
    marks(user, 0, at) <+- read(user, at)

    scores = table(id=Key(int), user=int, points=int)
    scores(n, n // 2, 100) <+ numbered(n)
    best = scratch(user=Key(int), points=int)
    best(user, max_(n)) <= scores(_, user, n)
    total = scratch(user=Key(int), points=int)
    total(user, sum_(n)) <= scores(_, user, n)
    records = query().returns(n=int, user=int).first(5, by=("-n", "user"))
    records.answer(n, user) <= records() & best(user, n)
    leaders = query().returns(n=int, user=int).first(5, by=("-n", "user"))
    leaders.answer(n, user) <= leaders() & total(user, n)
    points = query(user=int).returns(n=int)
    points.answer(n) <= points(user) & total(user, n)

    stock = table(id=Key(int), n=int)
    stock(n, n) <+ numbered(n)
    scarce = query().returns(id=int)
    scarce.answer(id_) <= scarce() & stock(id_, n) & (n < 5)
    unlisted = query(id=int).returns(id=int)
    unlisted.answer(id_) <= unlisted(id_) & notin(stock(id_, _))

    clicks = table(user=Key(int), at=Key(int))
    clicks(0, n * 2) <+ numbered(n)
    burst = scratch(user=Key(int), at=Key(int), n=int)
    burst(user, end, count()) <= (
        clicks(user, end) & clicks(user, at) & (at <= end) & (at > end - 10)
    )
    flood = invariant(user=int)
    flood(user) <= burst(user, _, n) & (n > 8)
    click = operation(user=int, at=int, ordered=True)
    clicks <+ click

    folders = table(id=Key(int), parent=int | None)
    folders(n, when(n == 0, None, n // 8)) <+ numbered(n)
    above = scratch(id=int, other=int)
    above(id_, parent) <= folders(id_, parent) & (parent != None)
    above(id_, other) <= above(id_, parent) & folders(parent, other) & (other != None)
    cycle = invariant(id=int)
    cycle(id_) <= above(id_, id_)
    children = query(id=int).returns(id=int)
    children.answer(id_) <= children(parent) & folders(id_, parent)
    ancestors = query(id=int).returns(id=int)
    ancestors.answer(other) <= ancestors(id_) & above(id_, other)
    create = operation(id=int, parent=int, ordered=True)
    folders(id_, parent) <+ create(id_, parent)
    move = operation(id=int, parent=int, ordered=True)
    folders(id_, parent) <+- move(id_, parent)
# fmt: on


cluster = Cluster(app=Everyday * 1)
