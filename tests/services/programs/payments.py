"""A service whose tasks have limits."""

import asyncio
import threading

from bloomish import (
    Cluster,
    Key,
    Service,
    _,
    each,
    operation,
    table,
    task,
    timer,
    variables,
)

error, job, jobs, kind = variables("error job jobs kind")
BEGUN = []
ANSWERS = threading.Event()


class Unprintable(Exception):
    def __repr__(self):
        raise SystemExit


def in_a_thread(key: str, job: str) -> int:
    BEGUN.append(job)
    if job.startswith("hang"):
        ANSWERS.wait()
    if job == "raise" or (job == "once" and BEGUN.count(job) == 1):
        raise ValueError(f"attempt {BEGUN.count(job)}")
    if job == "unprintable":
        raise Unprintable
    return "no int" if job == "misfit" else 1


async def in_the_loop(key: str, job: str) -> int:
    BEGUN.append(job)
    await asyncio.Event().wait()


async def in_the_executor(key: str, job: str) -> int:
    await asyncio.to_thread(ANSWERS.wait)


class Payments(Service, offline=True):
    todo = table(kind=str, job=str)
    given_up = table(job=Key(str), error=str)
    add = operation(kind=str, jobs=list[str], ordered=True)
    cancel = operation(ordered=True)
    counted = task(in_a_thread, job=str).limits(attempts=2)
    timed = task(in_a_thread, job=str).limits(seconds=0.05, attempts=1)
    awaited = task(in_the_loop, job=str).limits(seconds=0.05, attempts=2, concurrency=1)
    narrow = task(in_a_thread, job=str).limits(seconds=0.05, concurrency=2)
    pooled = task(in_the_executor, job=str)
    alarm = timer(job=str)

    todo(kind, job) <+ add(kind, jobs) & each(job, jobs)
    todo(kind, job) <- cancel() & todo(kind, job)

    counted.due(job) <= todo("counted", job)
    timed.due(job) <= todo("timed", job)
    awaited.due(job) <= todo("awaited", job)
    narrow.due(job) <= todo("narrow", job)
    pooled.due(job) <= todo("pooled", job)
    alarm.due(job) <= todo("alarm", job)

    todo("counted", job) <- counted(job, _)
    todo("narrow", job) <- narrow(job, _)
    todo("counted", job) <- counted.failed(job, _)
    given_up(job, error) <+ counted.failed(job, error)
    given_up(job, error) <+ timed.failed(job, error)
    given_up(job, error) <+ awaited.failed(job, error)
    alarm.refuse("not now") <= alarm(_)


cluster = Cluster(payments=Payments * 1)
