"""Queues of jobs. Every job is done, even if a worker dies.

A free worker gets the first job that nobody has. While it works, it calls `fetch` again and again,
which renews its lease. If it is silent for too long, the job goes to another worker. So a job can
be started twice, and should do no harm then. A worker may say how many attempts a job has. After
the last one, the job goes to another queue: that of the dead letters.

Source: Helland, "Idempotence Is Not a Medical Condition" (CACM 2012), for jobs that start twice.
"""

from bloomish import (
    Any, Cluster, Default, Key, Max, Program, Service, _, count, either, min_, notin, now,
    operation, query, scratch, sum_, table, timer, variables,
)
from bloomish.programs.state.clock import rounded_up
from bloomish.programs.state.replication import replicate

busy, call, deadline, delay, failed, first, job, later, most, name, number = variables(
    "busy call deadline delay failed first job later most name number"
)
queue, since, time, ttl, waiting, worker = variables("queue since time ttl waiting worker")

DEAD = "/dead letters"
"""Appended to the name of a queue, this gives the name of its dead-letter queue."""
UNCOUNTED = -1
"""The value of `most` for a worker that has called `take`, which does not count attempts."""


class Queues(Service):
    jobs = table(queue=Key(str), number=Key(int), job=Any, failed=Default(int, 0))
    head = table(queue=Key(str), number=Max(int))               # of the next job for a worker
    tail = table(queue=Key(str), number=Max(int))               # of the next new job
    delayed = table(deadline=Key(float), name=Key(Any), queue=str, job=Any)
    given = table(queue=Key(str), worker=Key(str), number=int)
    workers = table(
        queue=Key(str), worker=Key(str), renewal=str, ttl=float, most=Default(int, UNCOUNTED),
        since=Default(float, 0.0),
    )
    put = operation(queue=str, job=Any)
    put_later = operation(queue=str, job=Any, delay=float)
    take = operation(queue=str, worker=str, ttl=float)
    fetch = operation(queue=str, worker=str, ttl=float, most=int, wait=bool)    # most=0: no limit
    done = operation(queue=str, worker=str, number=int).returns(in_time=bool)   # number=0: not done
    release = timer(deadline=float, name=Any)
    expire = timer(renewal=str)
    taken = query(call=str).returns(number=int, job=Any)        # by the id of the last call
    fetched = query(call=str).returns(number=int, job=Any, attempt=int)
    measure = query(queue=str).returns(waiting=int, running=int, delayed=int)

    # --- jobs are numbered. A delayed one gets its number when it is due

    new = scratch(queue=str, job=Any, failed=int)
    numbered = scratch(queue=str, number=int, job=Any, failed=int)

    new(queue, job, 0) <= put(queue, job)
    numbered(queue, number, job, failed) <= new(queue, job, failed) & tail(queue, number)
    numbered(queue, 1, job, failed) <= new(queue, job, failed) & notin(tail(queue, _))
    jobs <+ numbered
    head(queue, 1) <+ numbered(queue, 1, _, _)
    tail(queue, number + 1) <+ numbered(queue, number, _, _)

    delayed(rounded_up(time), (time, call), queue, job) <+- (
        put_later(queue, job, delay) & put_later.id(call) & (time == now() + delay)
    )
    release.due(deadline, name) <= delayed(deadline, name, _, _) & (deadline <= now())
    new(queue, job, 0) <= release(deadline, name) & delayed(deadline, name, queue, job)
    delayed(deadline, name, queue, job) <- (
        release(deadline, name) & delayed(deadline, name, queue, job)
    )

    # --- workers. A job goes to an idle worker at once, so a queue never has both a free job and an
    # --- idle worker

    free = scratch(queue=Key(str), number=Key(int))
    idle = scratch(queue=str, worker=str)
    asking = scratch(queue=str, worker=str, renewal=str, ttl=float, most=int, since=float)
    next = scratch(queue=str, worker=str, number=int)
    leased = workers(queue, worker, call, ttl, most, since)
    its_job = given(queue, worker, number) & jobs(queue, number, job, failed)

    free(queue, number) <= head(queue, number) & jobs(queue, number, _, _)
    idle(queue, min_(worker)) <= leased & notin(given(queue, worker, _))
    fetch.refuse("empty") <= (
        fetch(queue, worker, _, _, False) & notin(given(queue, worker, _)) & notin(free(queue, _))
    )
    asking(queue, worker, call, ttl, UNCOUNTED, now()) <= take(queue, worker, ttl) & take.id(call)
    asking(queue, worker, call, ttl, most, now()) <= (
        fetch(queue, worker, ttl, most, _) & fetch.id(call)
    )
    workers <+- asking
    next(queue, worker, number) <= numbered(queue, number, _, _) & idle(queue, worker)
    next(queue, worker, number) <= (
        asking(queue=queue, worker=worker) & notin(given(queue, worker, _)) & free(queue, number)
    )
    given <+ next
    head(queue, number + 1) <+ next(queue, _, number)
    taken.answer(number, job) <= taken(call) & leased & (most == UNCOUNTED) & its_job
    fetched.answer(number, job, failed + 1) <= (
        fetched(call) & leased & (most != UNCOUNTED) & its_job
    )

    # --- the end of a job, or of a worker. A job that is not done goes to the end of the queue

    lost = scratch(queue=str, job=Any, failed=int, most=int)
    ended = scratch(queue=str, worker=str)

    done.answer(True) <= done(queue, worker, number) & given(queue, worker, number)
    done.answer(False) <= done(queue, worker, number) & notin(given(queue, worker, number))
    new(queue, job, failed) <= done(queue, worker, first) & its_job & (number != first)
    expire.due(call) <= leased & (since + ttl <= now())
    lost(queue, job, failed + 1, most) <= expire(call) & leased & its_job
    new(queue, job, failed) <= lost(queue, job, failed, most) & either(most < 1, failed < most)
    new(queue + DEAD, job, 0) <= lost(queue, job, failed, most) & (most >= 1) & (failed >= most)
    ended(queue, worker) <= done(queue, worker, _)
    ended(queue, worker) <= expire(call) & leased
    jobs(queue, number, job, failed) <- ended(queue, worker) & its_job
    given(queue, worker, number) <- ended(queue, worker) & given(queue, worker, number)
    leased <- ended(queue, worker) & leased

    # --- how many jobs there are

    part = scratch(waiting=int, running=int, delayed=int)

    part(0, 0, 0) <= measure(_)
    part(number - first, 0, 0) <= measure(queue) & head(queue, first) & tail(queue, number)
    part(0, count(), 0) <= measure(queue) & given(queue, _, _)
    part(0, 0, count()) <= measure(queue) & delayed(_, _, queue, _)
    measure.answer(sum_(waiting), sum_(busy), sum_(later)) <= part(waiting, busy, later)  # bloomish: ignore[merged-rows]  # noqa: E501


class Queue(Program):
    queues = replicate(Queues)
    added = queues.ok(Queues.put, Queues.put_later)
    taken = queues.watch(Queues.taken)
    fetched = queues.watch(Queues.fetched)
    empty = queues.refused(Queues.fetch)
    finished = queues.answer(Queues.done, True)
    late = queues.answer(Queues.done, False)
    measured = queues.answer(Queues.measure)


cluster = Cluster(replica=Queue * 3)
