"""More whole applications.  An operation is safe, unless the docstring calls it ordered."""

from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Literal, NamedTuple

from bloomish import (
    Bool, Default, Key, MapUnion, Max, Min, Service, SetUnion, _, caller, const, counter, each,
    either, formatted, invariant, notin, now, operation, reference, scratch, size, sum_, table,
    variables, when,
)  # fmt: skip

a, b, c, i, k, m, n, p, t, u, v, w, x, xs = variables("a b c i k m n p t u v w x xs")


class Hiring(Service, offline=True):
    """ordered: assign unassign"""

    recruiters = table(user=Key(str), team=str).stale(seconds=20)
    jobs = table(id=Key(str), team=str, title=str, low=int, high=int)
    applications = table(
        id=Key(str), job=str, candidate=str, letter=str, at=datetime,
        stage=Default(Literal["new", "screen", "offer"], "new"), withdrawn=Default(bool, False),
    )  # fmt: skip
    skills = table(application=str, skill=str)
    interviews = table(id=Key(str), application=str, start=datetime, end=datetime)
    panel = table(interview=str, user=str)
    scores = table(interview=Key(str), user=Key(str), stars=int)
    mine = scratch(application=str)
    for_job = reference(applications, "job", to=jobs)
    on_panel = reference(scores, ("interview", "user"), to=panel)
    bad_range = invariant(job=str)

    assign = operation(user=str, team=str)
    unassign = operation(user=str)
    post_job = operation(team=str, title=str, low=int, high=int).returns(id=str)
    apply = operation(job=str, letter=str, skills=list[str])
    withdraw = operation(application=str)
    move = operation(application=str, stage=Literal["new", "screen", "offer"], late=True)
    schedule = operation(application=str, start=datetime, minutes=int, users=list[str])
    score = operation(interview=str, stars=int, late=True)

    bad_range(k) <= jobs(id=k, low=a, high=b) & (a > b)
    recruiters(u, t) <+- assign(u, t)
    recruiters(u) <- unassign(u)
    for op in (move, schedule):
        mine(a) <= (
            op(application=a) & applications(id=a, job=k) & jobs(id=k, team=t)
            & recruiters(caller(), t)
        )
        op.refuse("forbidden") <= op(application=a) & notin(mine(a))

    post_job.refuse("forbidden") <= post_job(team=t) & notin(recruiters(caller(), t))
    jobs("job-" + i, t, x, a, b) <+ post_job(t, x, a, b) & post_job.id(i)
    post_job.answer("job-" + i) <= post_job.id(i)
    applications(i, k, caller(), t, now().to_datetime()) <+ apply(k, t, _) & apply.id(i)
    skills(i, x.lower()) <+ apply(skills=xs) & apply.id(i) & each(x, xs)
    withdraw.refuse("not yours") <= withdraw(a) & notin(applications(id=a, candidate=caller()))
    applications(a).set(withdrawn=True) <+ withdraw(a)
    applications(a).set(stage=x) <+ move(a, x)
    interviews(i, a, t, t + n * timedelta(minutes=1)) <+ schedule(a, t, n, _) & schedule.id(i)
    panel(i, u) <+ schedule(users=xs) & schedule.id(i) & each(u, xs)
    score.refuse("out of range") <= score(stars=n) & either(n < 1, n > 5)
    scores(k, caller(), n) <+- score(k, n)


class Dish(NamedTuple):
    id: str
    count: int


class Delivery(Service, offline=True):
    """ordered: employ fire"""

    couriers = table(user=str).stale(seconds=10)
    restaurants = table(id=Key(str), owner=str, name=str)
    dishes = table(
        id=Key(str), restaurant=str, name=str, cents=int, photo=Default(str | None, None)
    )
    orders = table(
        id=Key(str), restaurant=str, customer=str, at=float, delivered=Default(bool, False)
    )
    items = table(order=Key(str), position=Key(int), dish=str, count=int, cents=int)
    positions = table(courier=str, latitude=float, longitude=float, at=float)
    takings = counter(restaurant=str)
    on_menu = reference(dishes, "restaurant", to=restaurants)
    of_order = reference(items, "order", to=orders)

    employ = operation(user=str)
    fire = operation(user=str)
    open_restaurant = operation(name=str)
    add_dish = operation(restaurant=str, name=str, cents=int)
    set_photo = operation(dish=str, url=str | None, late=True)
    order = operation(restaurant=str, dishes=list[Dish])
    locate = operation(latitude=float, longitude=float)
    deliver = operation(order=str)

    couriers(u) <+ employ(u)
    couriers(u) <- fire(u)
    for op in (locate, deliver):
        op.refuse("forbidden") <= notin(couriers(caller()))

    restaurants(i, caller(), t) <+ open_restaurant(t) & open_restaurant.id(i)
    add_dish.refuse("forbidden") <= add_dish(restaurant=k) & notin(restaurants(k, caller(), _))
    dishes(i, k, t, n) <+ add_dish(k, t, n) & add_dish.id(i)
    set_photo.refuse("forbidden") <= (
        set_photo(dish=x) & dishes(id=x, restaurant=k) & notin(restaurants(k, caller(), _))
    )
    dishes(x).set(photo=t) <+ set_photo(x, t)
    order.refuse("not on the menu") <= (
        order(k, xs) & each(x, xs) & notin(dishes(id=x.id, restaurant=k))
    )
    orders(i, k, caller(), now()) <+ order(k, _) & order.id(i)
    items(i, n, x.id, x.count, c) <+ (
        order(_, xs) & order.id(i) & each(x, xs, position=n) & dishes(id=x.id, cents=c)
    )
    takings.add(k, c * x.count) <+ order(k, xs) & each(x, xs, position=_) & dishes(id=x.id, cents=c)
    positions(caller(), a, b, now()) <+ locate(a, b)
    orders(k).set(delivered=True) <+ deliver(k)


class Builds(Service, offline=True):
    """ordered: grant revoke"""

    access = table(repo=Key(str), user=Key(str), write=bool).stale(seconds=15)
    runs = table(id=Key(str), repo=str, commit=str, retry_of=str | None, by=str, at=datetime)
    steps = table(run=Key(str), position=Key(int), command=str)
    outcomes = table(run=Key(str), position=Key(int), failed=Bool, seconds=Max(int))
    logs = table(run=str, position=int, offset=int, text=str)
    artifacts = table(id=Key(str), run=str, name=str, bytes=int)
    cancelled = table(run=str)
    storage = counter(repo=str)
    retried = reference(runs, "retry_of", to=runs)
    of_step = reference(outcomes, ("run", "position"), to=steps)
    logged = reference(logs, ("run", "position"), to=steps)
    negative = invariant(repo=str)

    grant = operation(repo=str, user=str, write=bool)
    revoke = operation(repo=str, user=str)
    trigger = operation(repo=str, commit=str, commands=list[str]).returns(run=str)
    retry = operation(run=str).returns(run=str)
    finish_step = operation(run=str, position=int, status=int, seconds=int)
    append_log = operation(run=str, position=int, offset=int, text=str)
    upload = operation(run=str, name=str, data=bytes)
    cancel = operation(run=str)

    negative(p) <= storage(p, n) & (n < 0)
    access(p, u, w) <+- grant(p, u, w)
    access(p, u) <- revoke(p, u)
    trigger.refuse("forbidden") <= trigger(repo=p) & notin(access(p, caller(), True))
    for op in (retry, finish_step, append_log, upload, cancel):
        op.refuse("no such run") <= op(run=k) & notin(runs(id=k))
        op.refuse("forbidden") <= op(run=k) & runs(id=k, repo=p) & notin(access(p, caller(), True))

    runs(i, p, c, None, caller(), now().to_datetime()) <+ trigger(p, c, _) & trigger.id(i)
    steps(i, n, x) <+ trigger(commands=xs) & trigger.id(i) & each(x, xs, position=n)
    trigger.answer(i) <= trigger.id(i)
    runs(i, p, c, k, caller(), now().to_datetime()) <+ (
        retry(k) & retry.id(i) & runs(id=k, repo=p, commit=c)
    )
    steps(i, n, x) <+ retry(k) & retry.id(i) & steps(k, n, x)
    retry.answer(i) <= retry.id(i)
    outcomes(k, n, v != 0, t) <+ finish_step(k, n, v, t)
    logs <+ append_log(run=k)
    artifacts(i, k, t, size(x)) <+ upload(k, t, x) & upload.id(i)
    storage.add(p, size(x)) <+ upload(k, _, x) & runs(id=k, repo=p)
    cancelled(k) <+ cancel(k)


class Charity(Service, offline=True):
    """ordered: appoint dismiss pay_out"""

    treasurers = table(user=str).stale(seconds=30)
    rates = const(currency=str, percent=int)
    campaigns = table(id=Key(str), owner=str, title=str, goal=int, story=Default(str, ""))
    donations = table(id=Key(str), campaign=str, donor=str | None, cents=int, on=date)
    funds = counter(campaign=str)
    fees = counter()
    records = table(campaign=Key(str), largest=Max(int), donors=SetUnion(str))
    updates = table(campaign=Key(str), id=Key(str), text=str, at=datetime)
    followers = table(campaign=str, user=str)
    to_campaign = reference(donations, "campaign", to=campaigns)
    overdrawn = invariant(campaign=str)

    appoint = operation(user=str)
    dismiss = operation(user=str)
    pay_out = operation(campaign=str, cents=int)
    launch = operation(title=str, goal=int)
    edit_story = operation(campaign=str, story=str, late=True)
    donate = operation(campaign=str, cents=int, currency=str, anonymous=bool).returns(receipt=str)
    post_update = operation(campaign=str, text=str)
    follow = operation(campaign=str, late=True)
    unfollow = operation(campaign=str, late=True)

    rates <= [("EUR", 2), ("USD", 3)]
    overdrawn(k) <= funds(k, n) & (n < 0)
    treasurers(u) <+ appoint(u)
    treasurers(u) <- dismiss(u)
    pay_out.refuse("forbidden") <= notin(treasurers(caller()))
    funds.add(k, -n) <+ pay_out(k, n)
    for op in (edit_story, post_update):
        op.refuse("not yours") <= op(campaign=k) & notin(campaigns(id=k, owner=caller()))

    campaigns(i, caller(), t, n) <+ launch(t, n) & launch.id(i)
    campaigns(k).set(story=t) <+ edit_story(k, t)
    donate.refuse("too little") <= donate(cents=n) & (n < 100)
    donate.refuse("currency") <= donate(currency=c) & notin(rates(c, _))
    donations(formatted("R-{}", i), k, when(a, None, caller()), n, now().to_date()) <+ (
        donate(k, n, _, a) & donate.id(i)
    )
    funds.add(k, n - n * p // 100) <+ donate(k, n, c, _) & rates(c, p)
    fees.add(n * p // 100) <+ donate(_, n, c, _) & rates(c, p)
    records(k, n, {caller()}) <+ donate(k, n, _, _)
    donate.answer(formatted("R-{}", i)) <= donate.id(i)
    updates(k, i, t, now().to_datetime()) <+ post_update(k, t) & post_update.id(i)
    follow.refuse("no such campaign") <= follow(k) & notin(campaigns(id=k))
    followers(k, caller()) <+ follow(k)
    followers(k, caller()) <- unfollow(k)


class Entry(NamedTuple):
    day: date
    minutes: int


class Agency(Service, offline=True):
    """ordered: join leave"""

    team = table(project=str, user=str).stale(seconds=60)
    clients = table(id=Key(str), name=str, email=str)
    projects = table(id=Key(str), client=str, lead=str, name=str, archived=Default(bool, False))
    hours = table(sheet=Key(str), line=Key(int), project=str, user=str, day=date, minutes=int)
    logged = counter(project=str, user=str)
    claims = table(id=Key(str), project=str, user=str, total=Decimal, approved=Default(bool, False))
    for_client = reference(projects, "client", to=clients)
    on_project = reference(hours, "project", to=projects)
    claimed_on = reference(claims, "project", to=projects)
    too_long = invariant(sheet=str)

    join = operation(project=str, user=str)
    leave = operation(project=str, user=str)
    add_client = operation(name=str, email=str)
    start_project = operation(client=str, name=str)
    log_time = operation(project=str, entries=list[Entry])
    claim = operation(project=str, amounts=list[Decimal])
    approve = operation(claim=str)
    archive = operation(project=str, archived=bool, late=True)

    too_long(k) <= hours(sheet=k, minutes=n) & (n > 24 * 60)
    team(p, u) <+ join(p, u)
    team(p, u) <- leave(p, u)
    for op in (join, leave, archive):
        op.refuse("not the lead") <= op(project=p) & notin(projects(id=p, lead=caller()))
    for op in (log_time, claim):
        op.refuse("forbidden") <= op(project=p) & notin(team(p, caller()))

    add_client.refuse("bad address") <= add_client(email=t) & (size(t.split("@")) != 2)
    clients(i, t, x.lower()) <+ add_client(t, x) & add_client.id(i)
    projects(i, c, caller(), t) <+ start_project(c, t) & start_project.id(i)
    hours(i, n, p, caller(), x.day, x.minutes) <+ (
        log_time(p, xs) & log_time.id(i) & each(x, xs, position=n)
    )
    logged.add(p, caller(), x.minutes) <+ log_time(p, xs) & each(x, xs, position=_)
    claims(i, p, caller(), sum_(x)) <+ claim(p, xs) & claim.id(i) & each(x, xs, position=_)
    approve.refuse("your own") <= approve(k) & claims(id=k, user=caller())
    approve.refuse("not the lead") <= (
        approve(k) & claims(id=k, project=p) & notin(projects(id=p, lead=caller()))
    )
    claims(k).set(approved=True) <+ approve(k)
    projects(p).set(archived=a) <+ archive(p, a)


class League(Service, offline=True):
    """ordered: license suspend"""

    referees = table(user=str).stale(seconds=10)
    teams = table(id=Key(str), name=str, coach=str)
    players = table(id=Key(str), team=str, name=str, born=date, shirt=Default(int | None, None))
    matches = table(id=Key(str), home=str, away=str, start=datetime, venue=str)
    goals = table(id=Key(str), match=str, player=str, minute=int)
    score = counter(match=str, team=str)
    records = table(player=Key(str), fastest=Min(int), latest=MapUnion(str, Max(int)))
    at_home = reference(matches, "home", to=teams)
    as_guest = reference(matches, "away", to=teams)
    in_team = reference(players, "team", to=teams)
    in_match = reference(goals, "match", to=matches)
    by_player = reference(goals, "player", to=players)
    itself = invariant(match=str)
    outsider = invariant(goal=str)

    license = operation(user=str)
    suspend = operation(user=str)
    found = operation(name=str)
    sign = operation(team=str, name=str, born=date)
    give_shirt = operation(player=str, shirt=int, late=True)
    arrange = operation(home=str, away=str, start=datetime, venue=str)
    postpone = operation(match=str, start=datetime, late=True)
    goal = operation(match=str, player=str, minute=int)

    itself(m) <= matches(id=m, home=t, away=t)
    outsider(k) <= (
        goals(k, m, p, _) & matches(m, a, b, _, _) & players(id=p, team=t) & (t != a) & (t != b)
    )
    referees(u) <+ license(u)
    referees(u) <- suspend(u)
    for op in (arrange, postpone, goal):
        op.refuse("forbidden") <= notin(referees(caller()))

    teams(i, t, caller()) <+ found(t) & found.id(i)
    sign.refuse("not the coach") <= sign(team=t) & notin(teams(t, _, caller()))
    players(i, t, x, b) <+ sign(t, x, b) & sign.id(i)
    give_shirt.refuse("not the coach") <= (
        give_shirt(p, _) & players(id=p, team=t) & notin(teams(t, _, caller()))
    )
    players(p).set(shirt=n) <+ give_shirt(p, n)
    matches(i, a, b, t, v) <+ arrange(a, b, t, v) & arrange.id(i)
    matches(m).set(start=t) <+ postpone(m, t)
    goal.refuse("no such match") <= goal(match=m) & notin(matches(id=m))
    goal.refuse("no such player") <= goal(player=p) & notin(players(id=p))
    goals(i, m, p, n) <+ goal(m, p, n) & goal.id(i)
    score.add(m, t, 1) <+ goal(m, p, _) & players(id=p, team=t)
    records(p, n, {m: n}) <+ goal(m, p, n)
