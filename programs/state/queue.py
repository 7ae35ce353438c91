"""Queues of jobs. Every job is done, even if a worker dies.

A free worker gets the first job that nobody has. While it works, it asks for its job again and
again, which renews its lease. If it is silent for too long, the job goes to another worker. So a
job can be started twice, and should do no harm then. A worker may say how many attempts a job has.
After the last one, the job goes to another queue: that of the dead letters.

Replicas that hear of two workers in different orders would give them the same job. So `bloomish
check` flags the jobs that are handed out, and `--coordinate` gives all replicas one order.

Sources: Gray, Cheriton, "Leases" (SOSP 1989); Helland, "Idempotence Is Not a Medical Condition"
(CACM 2012), for jobs that are started twice.
"""

from bloomish import (
    Address, Any, Cluster, Default, Key, Max, Program, _, channel, count, either, here, input, min_,
    notin, now, output, roster, scratch, sum_, table, use, variables,
)
from bloomish.programs.state.clock import Alarms, rounded_up
from bloomish.programs.state.leases import Leases

job, node, number, queue, renewal, request, ttl, worker = variables(
    "job node number queue renewal request ttl worker"
)
busy, deadline, delay, failed, first, free, later, most, name, time, wait = variables(
    "busy deadline delay failed first free later most name time wait"
)

DEAD = "/dead letters"
"""Follows the name of a queue in that of its dead letters."""
UNCOUNTED = -1
"""In place of the most attempts: the worker has come by `take`, whose answer has no attempt."""


class Queue(Program):
    replicas = roster("replica")
    leases = use(Leases)
    alarms: Any = use(Alarms)
    put = input(request=str, queue=str, job=Any)
    put_later = input(request=str, queue=str, job=Any, delay=float)
    take = input(request=str, queue=str, worker=str, ttl=float)     # also renews
    fetch = input(request=str, queue=str, worker=str, ttl=float, most=int, wait=bool)   # 0: no most
    done = input(request=str, queue=str, worker=str, number=int)    # 0: not done
    measure = input(request=str, queue=str)
    added = output(request=str)
    taken = output(request=str, number=int, job=Any)
    fetched = output(request=str, number=int, job=Any, attempt=int)
    empty = output(request=str)
    finished = output(request=str)
    late = output(request=str)
    measured = output(request=str, waiting=int, running=int, delayed=int)

    # --- jobs are numbered. The first worker gets the one at the head

    add = channel(to=Address, node=Address, request=str, queue=str, job=Any)
    tail = table(queue=Key(str), number=Max(int))
    head = table(queue=Key(str), number=Max(int))
    jobs = table(queue=Key(str), number=Key(int), job=Any, failed=Default(int, 0))
    new = scratch(queue=str, job=Any, failed=int)

    add(node, here, request, queue, job) <~ put(request, queue, job) & replicas(node)
    added(request) <= add(_, here, request, _, _)
    new(queue, job, 0) <= add(_, _, _, queue, job)
    tail(queue, 1) <= new(queue, _, _)
    head(queue, 1) <= new(queue, _, _)
    jobs(queue, number, job, failed) <+ new(queue, job, failed) & tail(queue, number)
    tail(queue, number + 1) <+ new(queue, _, _) & tail(queue, number)

    # --- a delayed job gets its number when it is due. Its name begins with that time

    defer = channel(to=Address, node=Address, request=str, queue=str, job=Any, time=float)
    release = channel(to=Address, deadline=float, name=Any)
    alarms.dated = scratch(request=str, queue=str, job=Any, time=float)
    delayed = table(deadline=Key(float), name=Key(Any), queue=str, job=Any)

    alarms.dated(request, queue, job, now() + delay) <= put_later(request, queue, job, delay)
    defer(node, here, request, queue, job, time) <~ (
        alarms.dated(request, queue, job, time) & replicas(node)
    )
    added(request) <= defer(_, here, request, _, _, _)
    delayed(rounded_up(time), (time, request), queue, job) <+- (
        defer(_, _, request, queue, job, time)
    )
    alarms.set(deadline, name) <= delayed(deadline, name, _, _)
    release(node, deadline, name) <~ alarms.rung(deadline, name) & replicas(node)
    new(queue, job, 0) <= release(_, deadline, name) & delayed(deadline, name, queue, job)
    delayed(deadline, name, queue, job) <- (
        release(_, deadline, name) & delayed(deadline, name, queue, job)
    )

    # --- workers. If there is a free job, there is no idle worker

    work = channel(to=Address, request=str, queue=str, worker=str, ttl=float)
    seek = channel(
        to=Address, node=Address, request=str, queue=str, worker=str, ttl=float, most=int, wait=bool
    )
    workers = table(
        queue=Key(str), worker=Key(str), renewal=str, ttl=float, most=Default(int, UNCOUNTED)
    )
    given = table(queue=Key(str), worker=Key(str), number=int)
    asking = scratch(request=str, queue=str, worker=str, ttl=float, most=int)
    nothing = scratch(request=str)
    idle = scratch(queue=str, worker=str)
    next = scratch(queue=str, worker=str, number=int)

    work(node, request, queue, worker, ttl) <~ take(request, queue, worker, ttl) & replicas(node)
    seek(node, here, request, queue, worker, ttl, most, wait) <~ (
        fetch(request, queue, worker, ttl, most, wait) & replicas(node)
    )
    nothing(request) <= (
        seek(_, _, request, queue, worker, _, _, False) & notin(given(queue, worker, _))
        & notin(head(queue, _))
    )
    nothing(request) <= (
        seek(_, _, request, queue, worker, _, _, False) & notin(given(queue, worker, _))
        & head(queue, number) & notin(jobs(queue, number, _, _))
    )
    empty(request) <= seek(_, here, request, _, _, _, _, _) & nothing(request)
    asking(request, queue, worker, ttl, UNCOUNTED) <= work(_, request, queue, worker, ttl)
    asking(request, queue, worker, ttl, most) <= (
        seek(_, _, request, queue, worker, ttl, most, _) & notin(nothing(request))
    )
    workers(queue, worker, request, ttl, most) <+- asking(request, queue, worker, ttl, most)
    idle(queue, min_(worker)) <= workers(queue, worker, _, _, _) & notin(given(queue, worker, _))
    next(queue, worker, number) <= new(queue, _, _) & idle(queue, worker) & tail(queue, number)
    next(queue, worker, number) <= (
        asking(_, queue, worker, _, _) & notin(given(queue, worker, _))
        & head(queue, number) & jobs(queue, number, _, _)
    )
    given(queue, worker, number) <+ next(queue, worker, number)
    head(queue, number + 1) <+ next(queue, _, number)
    taken(renewal, number, job) <= (
        workers(queue, worker, renewal, _, UNCOUNTED) & given(queue, worker, number)
        & jobs(queue, number, job, _)
    )
    fetched(renewal, number, job, failed + 1) <= (
        workers(queue, worker, renewal, _, most) & (most != UNCOUNTED)
        & given(queue, worker, number) & jobs(queue, number, job, failed)
    )

    # --- the end of a job, or of a worker. A job that is not done goes to the end of the queue

    finish = channel(to=Address, node=Address, request=str, queue=str, worker=str, number=int)
    expire = channel(to=Address, renewal=str)
    ended = scratch(queue=str, worker=str)
    lost = scratch(queue=str, job=Any, failed=int, most=int)

    finish(node, here, request, queue, worker, number) <~ (
        done(request, queue, worker, number) & replicas(node)
    )
    finished(request) <= (
        finish(_, here, request, queue, worker, number) & given(queue, worker, number)
    )
    late(request) <= (
        finish(_, here, request, queue, worker, number) & notin(given(queue, worker, number))
    )
    new(queue, job, failed) <= (
        finish(_, _, _, queue, worker, first) & given(queue, worker, number) & (number != first)
        & jobs(queue, number, job, failed)
    )
    leases.live(renewal, ttl) <= workers(_, _, renewal, ttl, _)
    expire(node, renewal) <~ leases.lapsed(renewal) & replicas(node)
    lost(queue, job, failed + 1, most) <= (
        expire(_, renewal) & workers(queue, worker, renewal, _, most)
        & given(queue, worker, number) & jobs(queue, number, job, failed)
    )
    new(queue, job, failed) <= lost(queue, job, failed, most) & either(most < 1, failed < most)
    new(queue + DEAD, job, 0) <= lost(queue, job, failed, most) & (most >= 1) & (failed >= most)
    ended(queue, worker) <= finish(_, _, _, queue, worker, _)
    ended(queue, worker) <= expire(_, renewal) & workers(queue, worker, renewal, _, _)
    jobs(queue, number, job, failed) <- (
        ended(queue, worker) & given(queue, worker, number) & jobs(queue, number, job, failed)
    )
    given(queue, worker, number) <- ended(queue, worker) & given(queue, worker, number)
    workers(queue, worker, renewal, ttl, most) <- (
        ended(queue, worker) & workers(queue, worker, renewal, ttl, most)
    )

    # --- how many jobs there are

    tally = channel(to=Address, node=Address, request=str, queue=str)
    part = scratch(request=str, waiting=int, running=int, delayed=int)

    tally(node, here, request, queue) <~ measure(request, queue) & replicas(node)
    part(request, 0, 0, 0) <= tally(_, here, request, _)
    part(request, number - first, 0, 0) <= (
        tally(_, here, request, queue) & head(queue, first) & tail(queue, number)
    )
    part(request, 0, count(), 0) <= tally(_, here, request, queue) & given(queue, _, _)
    part(request, 0, 0, count()) <= tally(_, here, request, queue) & delayed(_, _, queue, _)
    measured(request, sum_(free), sum_(busy), sum_(later)) <= part(request, free, busy, later)


cluster = Cluster(replica=Queue * 3)
