"""Small services whose classes are known.  The docstring of each names its free operations."""

from bloomish import (
    Bool,
    Key,
    MapUnion,
    Max,
    Service,
    SetUnion,
    _,
    argmax,
    count,
    counter,
    each,
    function,
    invariant,
    min_,
    not_,
    notin,
    now,
    operation,
    query,
    scratch,
    size,
    sum_,
    table,
    task,
    timer,
    variables,
)

a, b, k, m, n, t, u, x, lines = variables("a b k m n t u x lines")


class Seats(Service):
    """free:"""

    sold = table(seat=Key(int), user=str)
    held = table(seat=Key(int), user=str, until=float)
    hold = operation(seat=int, user=str)
    pay = operation(seat=int, user=str)
    expire = timer(seat=int)

    hold.refuse("taken") <= hold(k, _) & sold(k, _)
    hold.refuse("taken") <= hold(k, _) & held(k, _, t) & (t > now())
    held(k, u, now() + 120.0) <+- hold(k, u)
    pay.refuse("no hold") <= pay(k, u) & notin(held(k, u, _))
    pay.refuse("too late") <= pay(k, _) & held(k, _, t) & (t <= now())
    sold(k, u) <+ pay(k, u)
    expire.due(k) <= held(k, _, t) & (t <= now())
    held(k, u, t) <- expire(k) & held(k, u, t)


class Bank(Service):
    """free: open deposit"""

    accounts = table(account=str)
    balance = counter(account=str)
    overdrawn = invariant(account=str)
    nobody = invariant(account=str)
    open = operation(account=str)
    deposit = operation(account=str, amount=int)
    transfer = operation(source=str, target=str, amount=int)
    statement = query(account=str).returns(balance=int)

    overdrawn(a) <= balance(a, n) & (n < 0)
    nobody(a) <= balance(a, _) & notin(accounts(a))
    accounts(a) <+ open(a)
    deposit.refuse("not positive") <= deposit(_, n) & (n <= 0)
    balance.add(a, n) <+ deposit(a, n)
    transfer.refuse("not positive") <= transfer(_, _, n) & (n <= 0)
    balance.add(a, -n) <+ transfer(a, _, n)
    balance.add(b, n) <+ transfer(_, b, n)
    statement.answer(n) <= statement(a) & balance(a, n)


class Interest(Bank):
    """free: open; late: deposit"""

    interest = operation(account=str)

    Bank.balance.add(a, n // 100) <+ interest(a) & Bank.balance(a, n)


class Ledger(Service):
    """free: pay_in"""

    moves = table(move=Key(str), account=str, amount=int)
    balance = scratch(account=Key(str), amount=int)
    overdrawn = invariant(account=str)
    pay_in = operation(account=str, amount=int)
    pay_out = operation(account=str, amount=int)

    balance(a, sum_(n)) <= moves(_, a, n)
    overdrawn(a) <= balance(a, n) & (n < 0)
    pay_in.refuse("not positive") <= pay_in(_, n) & (n <= 0)
    moves(x, a, n) <+ pay_in(a, n) & pay_in.id(x)
    moves(x, a, -n) <+ pay_out(a, n) & pay_out.id(x)


class Courseware(Service):
    """free: register; late: add_course"""

    students = table(student=str)
    courses = table(course=str)
    enrolled = table(student=str, course=str)
    dangling = invariant(student=str)
    register = operation(student=str)
    add_course = operation(course=str)
    enroll = operation(student=str, course=str)
    delete_course = operation(course=str)

    dangling(u) <= enrolled(u, _) & notin(students(u))
    dangling(u) <= enrolled(u, k) & notin(courses(k))
    students(u) <+ register(u)
    courses(k) <+ add_course(k)
    enrolled(u, k) <+ enroll(u, k)
    courses(k) <- delete_course(k)


class Auction(Service):
    """free: start"""

    lots = table(lot=str)
    bids = table(lot=str, user=str, price=int)
    won = table(lot=Key(str), user=str)
    best = scratch(lot=Key(str), user=str)
    start = operation(title=str)
    bid = operation(lot=str, user=str, price=int)
    close = operation(lot=str)

    best(k, argmax(u, by=n)) <= bids(k, u, n)
    lots(k) <+ start.id(k)
    bid.refuse("no such lot") <= bid(k, _, _) & notin(lots(k))
    bid.refuse("closed") <= bid(k, _, _) & won(k, _)
    bids(k, u, n) <+ bid(k, u, n)
    won(k, u) <+ close(k) & best(k, u)


class Tournament(Service):
    """free: add_player add_tournament; late: leave"""

    players = table(player=str)
    tournaments = table(tournament=str)
    enrolled = table(tournament=str, player=str)
    places = scratch(tournament=Key(str), taken=int)
    dangling = invariant(tournament=str)
    full = invariant(tournament=str)
    add_player = operation(player=str)
    add_tournament = operation(title=str)
    remove_tournament = operation(tournament=str)
    enroll = operation(tournament=str, player=str)
    leave = operation(tournament=str, player=str)

    places(k, count()) <= enrolled(k, _)
    full(k) <= places(k, n) & (n > 8)
    dangling(k) <= enrolled(k, u) & notin(players(u))
    dangling(k) <= enrolled(k, _) & notin(tournaments(k))
    players(u) <+ add_player(u)
    tournaments(k) <+ add_tournament.id(k)
    remove_tournament.refuse("unknown") <= remove_tournament(k) & notin(tournaments(k))
    tournaments(k) <- remove_tournament(k)
    enrolled(k, u) <+ enroll(k, u)
    enrolled(k, u) <- leave(k, u)


class Room(Service):
    """free:"""

    inside = table(room=str, person=str)
    heads = scratch(room=Key(str), people=int)
    crowded = invariant(room=str)
    enter = operation(room=str, person=str)

    heads(k, count()) <= inside(k, _)
    crowded(k) <= heads(k, n) & (n > 40)
    inside(k, u) <+ enter(k, u)


def confirm(key: str, order: str) -> str:
    return key


class Shop(Service):
    """free: restock review"""

    stock = counter(item=str)
    orders = table(order=Key(str), item=Key(str), qty=int, at=float)
    reviews = table(review=Key(str), text=str)
    mailed = table(order=Key(str), receipt=str)
    sold_out = invariant(item=str)
    restock = operation(item=str, qty=int)
    buy = operation(lines=MapUnion(str, Max(int)))
    review = operation(text=str)
    mail = task(confirm, order=str)

    sold_out(k) <= stock(k, n) & (n < 0)
    restock.refuse("not positive") <= restock(_, n) & (n <= 0)
    stock.add(k, n) <+ restock(k, n)
    buy.refuse("not positive") <= buy(lines) & each(k, n, lines) & (n <= 0)
    stock.add(k, -n) <+ buy(lines) & each(k, n, lines)
    orders(x, k, n, now()) <+ buy(lines) & buy.id(x) & each(k, n, lines)
    reviews(x, a) <+ review(a) & review.id(x)
    mail.due(x) <= orders(x, _, _, _) & notin(mailed(x, _))
    mailed(x, a) <+ mail(x, a)


class Orders(Service):
    """free: payment"""

    following = table(district=Key(int), order=int)
    waiting = table(district=int, order=int)
    income = counter(district=int)
    history = table(payment=Key(str), amount=int)
    oldest = scratch(district=Key(int), order=int)
    new_order = operation(district=int).returns(order=int)
    payment = operation(district=int, amount=int)
    delivery = operation(district=int)

    following <= [(1, 1)]
    new_order.refuse("no district") <= new_order(k) & notin(following(k, _))
    following(k, n + 1) <+- new_order(k) & following(k, n)
    waiting(k, n) <+ new_order(k) & following(k, n)
    new_order.answer(n) <= new_order(k) & following(k, n)
    payment.refuse("no district") <= payment(k, _) & notin(following(k, _))
    income.add(k, n) <+ payment(k, n)
    history(x, n) <+ payment(_, n) & payment.id(x)
    oldest(k, min_(n)) <= waiting(k, n)
    waiting(k, n) <- delivery(k) & oldest(k, n)


class Social(Service):
    posts = table(post=Key(str), author=str, at=float)
    users = table(name=str)
    follows = table(user=str, other=str)
    likes = table(post=str, user=str)
    no_author = invariant(post=str)
    sign_up = operation(name=str)
    follow = operation(user=str, other=str)
    unfollow = operation(user=str, other=str)
    publish = operation(user=str)
    delete = operation(user=str, post=str)
    like = operation(user=str, post=str)

    no_author(x) <= posts(x, u, _) & notin(users(u))
    sign_up.refuse("taken") <= sign_up(u) & users(u)
    users(u) <+ sign_up(u)
    follows(u, b) <+ follow(u, b)
    follows(u, b) <- unfollow(u, b)
    posts(x, u, now()) <+ publish(u) & publish.id(x)
    delete.refuse("not yours") <= delete(u, x) & notin(posts(x, u, _))
    like.refuse("no such post") <= like(_, x) & notin(posts(x, _, _))
    likes(x, u) <+ like(u, x)


class Feed(Social):
    """free: publish delete like; late: follow unfollow"""

    hidden = table(post=str)

    hidden(x) <+ Social.delete(_, x)


class ErasingFeed(Social):
    """free: publish; late: follow unfollow"""

    Social.posts(x, u, t) <- Social.delete(_, x) & Social.posts(x, u, t)


class Tickets(Service):
    """free: add_seat; late: wait"""

    seats = table(seat=int)
    sold = table(seat=Key(int), user=str)
    waiting = table(entry=Key(str), user=str, since=float)
    earliest = scratch(since=float)
    add_seat = operation(seat=int)
    pay = operation(seat=int, user=str)
    cancel = operation(seat=int, user=str)
    wait = operation(user=str)
    offer = timer(seat=int)

    seats(k) <+ add_seat(k)
    pay.refuse("no such seat") <= pay(k, _) & notin(seats(k))
    sold(k, u) <+ pay(k, u)
    cancel.refuse("not yours") <= cancel(k, u) & notin(sold(k, u))
    sold(k, u) <- cancel(k, u)
    waiting(x, u, now()) <+ wait(u) & wait.id(x)
    earliest(min_(t)) <= waiting(_, _, t)
    offer.due(k) <= seats(k) & notin(sold(k, _)) & earliest(_)
    waiting(x, u, t) <- offer(_) & earliest(t) & waiting(x, u, t)


class Scheduler(Service):
    """free:; late: submit"""

    jobs = table(job=str)
    needs = table(job=str, other=str)
    done = table(job=str)
    lease = table(job=Key(str), worker=str)
    behind = scratch(job=str, other=str)
    blocked = scratch(job=str)
    first = scratch(job=str)
    submit = operation(after=str)
    take = operation(worker=str).returns(job=str)
    finish = operation(job=str, worker=str)

    behind(a, b) <= needs(a, b)
    behind(a, x) <= needs(a, b) & behind(b, x)
    blocked(a) <= behind(a, b) & jobs(b) & notin(done(b))
    first(min_(a)) <= jobs(a) & notin(blocked(a)) & notin(done(a)) & notin(lease(a, _))
    jobs(x) <+ submit.id(x)
    needs(x, b) <+ submit(b) & submit.id(x)
    take.answer(a) <= take(_) & first(a)
    lease(a, u) <+ take(u) & first(a)
    finish.refuse("stale") <= finish(a, u) & notin(lease(a, u))
    done(a) <+ finish(a, _)
    lease(a, u) <- finish(a, _) & lease(a, u)


class Enabled(Service):
    """free: allow

    No state lets both `lock` and `use` succeed, but the late `allow` may come between them.
    """

    allowed = table(k=int)
    locked = table(k=int)
    used = table(k=int)
    allow = operation(k=int, late=True)
    lock = operation(k=int)
    use = operation(k=int)

    allowed(k) <+ allow(k)
    lock.refuse("allowed") <= lock(k) & allowed(k)
    locked(k) <+ lock(k)
    use.refuse("not allowed") <= use(k) & notin(allowed(k))
    use.refuse("locked") <= use(k) & locked(k)
    used(k) <+ use(k)


class Cells(Service):
    """free: score cheer finish; late: tag"""

    best = table(user=Key(str), score=Max(int), done=Bool)
    tags = table(post=Key(str), words=SetUnion(str))
    cheers = table(user=str)
    score = operation(user=str, points=int)
    finish = operation(user=str)
    cheer = operation(user=str)
    tag = operation(post=str, word=str)
    popular = operation(post=str).returns(tags=int)

    best(u, n, False) <+ score(u, n)
    best(u, 0, True) <+ finish(u)
    cheer.refuse("too early") <= cheer(u) & best(u, n, _) & not_(n >= 10)
    cheer.refuse("unknown") <= cheer(u) & notin(best(u, _, _))
    cheers(u) <+ cheer(u)
    tags(k, {a}) <+ tag(k, a)
    popular.answer(size(x)) <= popular(k) & tags(k, x)


@function
def checked(text: str) -> str:
    if not text.isalpha():
        raise ValueError(text)
    return text


class Failing(Service):
    """free: note; late: step"""

    notes = table(text=str)
    steps = counter(k=int)
    note = operation(text=str)
    step = operation(k=int)
    divide = operation(k=int)

    notes(checked(a)) <+ note(a)
    steps.add(k, 1) <+ step(k)
    divide.refuse("never") <= divide(k) & steps(k, n) & (1 // (n - 2) > 5)


class Sums(Service):
    """free: weigh; late: put

    Two matches that add the same amount to one key both count.
    """

    parts = table(part=int)
    weights = counter(k=int)
    total = counter()
    put = operation(part=int)
    count_ = operation()
    weigh = operation(ks=SetUnion(int))

    parts(k) <+ put(k)
    total.add(1) <+ count_() & parts(_)
    weights.add(0, k) <+ weigh(x) & each(k, x)


class Clocks(Service):
    """free: visit mark forget_all"""

    visits = table(visit=Key(str), at=float)
    seen = table(at=float)
    gone = table(k=int)
    visit = operation()
    mark = operation()
    tell = operation().returns(at=float)
    note = operation(visit=str)
    forget_all = operation(k=int)

    visits(x, now()) <+ visit.id(x)
    seen(now()) <+ mark()
    tell.answer(now()) <= tell()
    note.refuse("unknown") <= note(x) & notin(visits(x, _))
    seen(t) <+ note(x) & visits(x, t)
    gone(k) <- forget_all(k)


class Drops(Service):
    """free: forget"""

    names = table(k=Key(int), name=str)
    forget = operation(k=int)
    other = table(k=Key(int), name=str)
    forget_if = operation(k=int, name=str)

    names(k, a) <- forget(k) & names(k, a)
    other(k, a) <- forget_if(k, a)
