"""Programs over endless streams, and in rounds."""

from datetime import UTC, datetime, timedelta

from bloomish import (
    Address, Cluster, Key, Max, Program, _, assume, channel, const, count, each, here, index, input,
    max_, min_, notin, output, roster, scratch, size, sum_, table, variables,
)

a, b, back, i, k, m, n, p, r, t, to, w, x = variables("a b back i k m n p r t to w x")
START, MINUTE = datetime(2030, 1, 1, tzinfo=UTC), timedelta(minutes=1)


class Events(Program):
    event = channel(to=Address, id=int, key=int, time=int)
    shards = roster("shard")
    numbered = scratch(number=Key(int), node=Address)

    numbered(index(to), to) <= shards(to)


class Source(Events):
    given = input(id=int, key=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")

    Events.event(to, i, k, t) <~ given(i, k, t) & Events.numbered(k % size(Events.shards), to)


class Hopping(Events):
    """Counts the events of each key in windows of 10 that begin every 5."""

    events = table(id=int, key=int, time=int)
    result = output(key=int, window=int, events=int, final=True)

    events(i, k, t) <= Events.event(_, i, k, t)
    result(k, t // 5 - back, count(i)) <= events(i, k, t) & each(back, (0, 1))


class Absent(Events):
    """Finds the keys that had an event in one window, and none in the next one."""

    seen = table(key=int, window=int)
    result = table(key=int, window=int)

    seen(k, w) <+ Events.event(_, _, k, t) & (w == t // 10)
    result(k, w) <= seen(k, w) & notin(seen(k, w + 1))


class Counts(Events):
    counted = channel(to=Address, key=int, window=int, events=int)


class Counting(Counts):
    collectors = roster("collector")
    events = table(id=int, key=int, window=int)
    counts = scratch(key=Key(int), window=Key(int), events=int)

    events(i, k, t - t % 5) <= Events.event(_, i, k, t)
    counts(k, w, count()) <= events(_, k, w)
    Counts.counted(to, k, w, n) <~ counts(k, w, n) & collectors(to)


class Collector(Counts):
    """Finds the busiest keys of each short window, and the total of each long one."""

    counts = table(key=int, window=int, events=int)
    most = scratch(window=Key(int), events=int)
    result = output(key=int, window=int, final=True)
    totals = table(window=Key(int), events=int)

    counts(k, w, n) <= Counts.counted(_, k, w, n)
    most(w, max_(n)) <= counts(_, w, n)
    result(k, w) <= counts(k, w, n) & most(w, n)
    totals(w // 20, sum_(n)) <= counts(_, w, n)


class Dated(Program):
    """One node, times as `datetime`, and one row for each window."""

    given = input(id=int, key=int, time=datetime)
    watermark = input(time=datetime)
    assume("ends", watermark, below="time")
    top = table(minute=Key(datetime), key=Max(int))
    result = output(minute=datetime, key=int, final=True)

    top(t - (t - START) % MINUTE, k) <= given(_, k, t)
    result(m, k + 0) <= top(m, k)


hopping = Cluster(source=Source * 2, shard=Hopping * 2)
paired = Cluster(source=Source * 2, shard=Hopping)
absent = Cluster(source=Source * 2, shard=Absent * 2)
stages = Cluster(source=Source * 2, shard=Counting * 2, collector=Collector)
dated = Cluster(source=Dated)

LINKS = [(0, 1), (0, 2), (1, 2), (2, 0), (3, 2), (2, 3)]


class Workers(Program):
    workers = roster("worker")
    home = scratch(number=Key(int), node=Address)

    home(index(to), to) <= workers(to)


class Ranking(Workers):
    """PageRank over facts, with keys that only the homes of the pages keep unique."""

    share = channel(to=Address, round=int, source=int, target=int, value=float)
    link = const(source=int, target=int)
    degree = scratch(page=Key(int), links=int)
    got = table(round=Key(int), source=Key(int), target=Key(int), value=float)
    sums = scratch(round=Key(int), page=Key(int), value=float)
    rank = scratch(round=int, page=int, value=float)
    result = output(page=int, value=float, final=True)

    link <= LINKS
    degree(a, count()) <= link(a, _)
    rank(0, a, 1.0) <= degree(a, _) & Workers.home(a % 3, here)
    share(to, r, a, b, x / n) <~ (
        rank(r, a, x) & (r < 6) & link(a, b) & degree(a, n) & Workers.home(b % 3, to)
    )
    got(r, a, b, x) <= share(_, r, a, b, x)
    sums(r, b, sum_(x)) <= got(r, _, b, x)
    rank(r + 1, b, 0.15 + 0.85 * x) <= sums(r, b, x)
    result(a, x) <= rank(6, a, x)


class Walking(Workers):
    """Counts the walks of each length from page 0, over links that clients give to any worker.

    The greatest count of each page is known only after all rounds.
    """

    edge = input(source=int, target=int)
    placed = channel(to=Address, source=int, target=int)
    walk = channel(to=Address, length=int, source=int, target=int, walks=int)
    link = table(source=int, target=int)
    got = table(length=int, source=int, target=int, walks=int)
    walks = scratch(length=int, page=int, walks=int)
    result = output(page=int, walks=int, final=True)

    placed(to, a, b) <~ edge(a, b) & Workers.home(a % 3, to)
    link(a, b) <= placed(_, a, b)
    walk(to, 1, 0, b, 1) <~ link(0, b) & Workers.home(b % 3, to)
    got(r, a, b, n) <+ walk(_, r, a, b, n)
    walks(r, b, sum_(n)) <= got(r, _, b, n)
    walk(to, r + 1, a, b, n) <~ walks(r, a, n) & (r < 7) & link(a, b) & Workers.home(b % 3, to)
    result(a, max_(n)) <= walks(_, a, n)


class Steps(Program):
    model = channel(to=Address, round=int, value=int)
    update = channel(to=Address, round=int, worker=Address, value=int)


class Master(Steps):
    """Begins at round 100, and gives the workers the sum of their last answers."""

    workers = roster("worker")
    updates = table(round=int, worker=Address, value=int)
    first = const(round=int, value=int)
    value = scratch(round=int, value=int)
    result = output(round=int, value=int, final=True)

    first <= [(100, 1)]
    value(r, x) <= first(r, x)
    updates(r, p, x) <= Steps.update(_, r, p, x)
    value(r + 1, sum_(x)) <= updates(r, _, x)
    Steps.model(to, r, x) <~ value(r, x) & (r < 104) & workers(to)
    result(r, x) <= value(r, x)


class Learner(Steps):
    masters = roster("master")
    models = table(round=int, value=int)
    least = scratch(round=int, value=int)

    models(r, x) <= Steps.model(_, r, x)
    least(r, min_(x)) <= models(r, x)
    Steps.update(to, r, here, x + 1) <~ least(r, x) & masters(to)


ranking = Cluster(worker=Ranking * 3)
walking = Cluster(worker=Walking * 3)
learning = Cluster(master=Master, worker=Learner * 2)
