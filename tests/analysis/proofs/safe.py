"""Programs that need no coordination, although their rules negate, delete or overwrite."""
# fmt: off

from bloomish import (
    Address,
    Key,
    MapUnion,
    Max,
    Program,
    SetUnion,
    _,
    argmax,
    channel,
    const,
    count,
    each,
    input,
    max_,
    min_,
    notin,
    output,
    periodic,
    roster,
    scratch,
    size,
    table,
    variables,
)

a, b, k, m, n, s, to = variables("a b k m n s to")


class LowestPrice(Program):
    quote = channel(to=Address, item=str, cents=int)
    cheapest = table(item=Key(str), cents=int)
    cheapest <= [("tea", 3)]
    cheapest(k, min_(n)) <+- quote(_, k, n) & cheapest(k, m) & (n < m)


class NewestVersion(Program):
    write = channel(to=Address, key=str, version=int, value=int)
    offer = scratch(key=str, version=int, value=int)
    register = table(key=Key(str), version=int, value=int)
    offer(k, n, a) <= register(k, n, a)
    offer(k, n, a) <= write(_, k, n, a)
    register(k, max_(n), argmax(a, by=n)) <+- offer(k, n, a)


class WhoeverComesSecond(Program):
    driver = input(ride=int)
    rider = input(ride=int)
    drivers = table(ride=int)
    riders = table(ride=int)
    started = table(ride=int)
    drivers(k) <= driver(k)
    riders(k) <= rider(k)
    started(k) <= driver(k) & riders(k)
    started(k) <= rider(k) & drivers(k)


class Ban(Program):
    join = input(user=str)
    ban = input(user=str)
    banned = table(user=str)
    members = table(user=str)
    banned(k) <= ban(k)
    members(k) <= join(k) & notin(banned(k))
    members(k) <- ban(k) & members(k)


class WelcomeOnce(Program):
    visit = input(user=str, page=int)
    greeted = table(user=str)
    welcome = output(user=str)
    welcome(k) <= visit(k, n) & (n > 0) & notin(greeted(k))
    greeted(k) <+ visit(k, n) & (n > 0)


class AllPages(Program):
    page = input(fax=str, number=int, pages=int)
    pages = table(fax=str, number=int, pages=int)
    had = scratch(fax=str, pages=int, n=int)
    whole = output(fax=str, final=True)
    pages(k, n, m) <= page(k, n, m) & (n >= 1) & (n <= m)
    had(k, m, count(n)) <= pages(k, n, m)
    whole(k) <= had(k, m, n) & (n == m)


class Archive(Program):
    ticket = input(id=int)
    solve = input(id=int)
    open_ = table(id=int)
    solved = table(id=int)
    archive = table(id=int)
    open_(k) <= ticket(k)
    solved(k) <= solve(k)
    archive(k) <+ open_(k) & solved(k)
    open_(k) <- open_(k) & solved(k)


class Popular(Program):
    like = input(post=str, user=int)
    likes = table(post=str, user=int)
    liked = scratch(post=Key(str), n=int)
    popular = table(post=str)
    likes(k, a) <= like(k, a)
    liked(k, count(a)) <= likes(k, a)
    popular(k) <= liked(k, n) & (n >= 2)


class AllAgree(Program):
    ask = input(plan=str)
    agree = input(plan=str, who=int)
    board = const(who=int)
    asked = table(plan=str)
    agreed = table(plan=str, who=int)
    lacking = scratch(plan=str)
    approved = table(plan=str)
    board <= [(0,), (1,)]
    asked(k) <= ask(k)
    agreed(k, a) <= agree(k, a)
    lacking(k) <= asked(k) & board(a) & notin(agreed(k, a))
    approved(k) <= asked(k) & notin(lacking(k))


class Scores(Program):
    score = input(team=str, who=str, n=Max(int))
    best = table(team=Key(str), by=MapUnion(str, Max(int)))
    good = table(team=str, who=str)
    best(k, {a: n}) <= score(k, a, n)
    good(k, a) <= best(k, m) & each(a, n, m) & (n >= 2)


class Tags(Program):
    peers = roster("node")
    beat = periodic(1.0)
    tag = input(tag=int)
    mine = table(one=Key(int), tags=SetUnion(int))
    gossip = channel(to=Key(Address), tags=SetUnion(int))
    many = output(yes=bool, final=True)
    mine(0, {a}) <= tag(a)
    gossip(to, s) <~ beat(_) & mine(0, s) & peers(to)
    mine(0, s) <= gossip(_, s)
    many(True) <= mine(0, s) & (size(s) >= 2)


class Lookup(Program):
    put = input(key=str, n=int)
    get = input(key=str)
    most = table(key=Key(str), n=Max(int))
    got = output(key=str, n=Max(int))
    most(k, n) <= put(k, n)
    got(k, n) <= get(k) & most(k, n)


class Late(Program):
    """It is safe only because a node takes an empty tick before it sleeps."""

    put = input(k=int)
    seen = table(k=int)
    late = table(k=int)
    seen(k) <= put(k)
    late(k) <= seen(k) & notin(put(k))


class Difference(Program):
    add = input(k=int, b=int)
    cancel = input(k=int)
    added = table(k=int, b=int)
    cancelled = table(k=int)
    left = output(k=int, b=int)
    added(k, b) <= add(k, b)
    cancelled(k) <= cancel(k)
    left(k, b) <= added(k, b) & notin(cancelled(k))


class HighScore(Program):
    score = channel(to=Address, who=str, n=int)
    best = table(who=Key(str), n=int)
    best(k, max_(n)) <+- score(_, k, n) & best(k, m) & (n > m)
    best(k, max_(n)) <+ score(_, k, n) & notin(best(k, _))


class Newest(Program):
    write = input(key=str, version=int, value=int)
    versions = table(key=str, version=int, value=int)
    versions(k, n, a) <= write(k, n, a)
    versions(k, n, a) <- versions(k, n, a) & versions(k, m, _) & (m > n)
    current = output(key=str, value=int)
    current(k, a) <= versions(k, _, a)


class Visitors(Program):
    visit = input(who=int)
    seen = table(who=int)
    new = scratch(n=int)
    total = table(one=Key(int), n=int)
    total <= [(0, 0)]
    new(count(k)) <= visit(k) & notin(seen(k))
    seen(k) <+ visit(k)
    total(0, m + n) <+- total(0, m) & new(n)


class OneByOne(Program):
    job = input(id=int, size=int)
    jobs = table(id=int, size=int)
    first = scratch(id=int)
    done = table(id=int, size=int)
    jobs(k, n) <= job(k, n)
    first(min_(k)) <= jobs(k, _)
    done(k, n) <+ first(k) & jobs(k, n)
    jobs(k, n) <- first(k) & jobs(k, n)


class Reordered(Program):
    letter = input(n=Key(int), text=str)
    buffer = table(n=int, text=str)
    at = table(one=Key(int), n=int)
    read = table(n=int, text=str)
    at <= [(0, 0)]
    buffer(n, a) <= letter(n, a)
    at(0, n + 1) <+- at(0, n) & buffer(n, _)
    read(n, a) <= at(0, n) & buffer(n, a)
    buffer(n, a) <- buffer(n, a) & at(0, m) & (n < m)


class TwoThirds(Program):
    vote = input(plan=str, who=int)
    votes = table(plan=str, who=int)
    tally = scratch(plan=str, n=int)
    passed = table(plan=str)
    votes(k, a) <= vote(k, a)
    tally(k, count(a)) <= votes(k, a)
    passed(k) <= tally(k, n) & (3 * n > 4)


WORDS = {
    LowestPrice: "eventual", NewestVersion: "eventual", WhoeverComesSecond: "monotone",
    Ban: "eventual", WelcomeOnce: "monotone", AllPages: "monotone", Archive: "monotone",
    Popular: "monotone", AllAgree: "monotone", Scores: "monotone", Tags: "monotone",
    Lookup: "snapshot", Late: "monotone", Difference: "eventual", HighScore: "eventual",
    Newest: "eventual", Visitors: "eventual", OneByOne: "monotone", Reordered: "monotone",
    TwoThirds: "monotone",
}
