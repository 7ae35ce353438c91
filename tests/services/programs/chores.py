"""A service whose tasks misbehave."""

import asyncio
import sys
import threading

from bloomish import Cluster, Service, _, each, operation, remember, table, task, variables

job, jobs = variables("job jobs")
FAULTS = {"stop!": StopIteration, "cancel!": asyncio.CancelledError, "key!": KeyboardInterrupt}
BEGUN = []
ANSWERS = threading.Event()


def _chore(job):
    BEGUN.append(job)
    if job.startswith("hang"):
        ANSWERS.wait()
    if job == "always" or BEGUN.count(job) == 1 and job.endswith("!"):
        raise FAULTS[job]() if job in FAULTS else sys.exit("cannot read it")
    return True


def in_a_thread(key: str, job: str) -> bool:
    return _chore(job)


async def in_the_loop(key: str, job: str) -> bool:
    return _chore(job)


class Chores(Service, offline=True):
    remember(ids=3)

    todo = table(job=str)
    awaited = table(job=str)
    add = operation(jobs=list[str], ordered=True)
    add_awaited = operation(jobs=list[str], ordered=True)
    cancel = operation(ordered=True)
    plain = task(in_a_thread, job=str)
    coroutine = task(in_the_loop, job=str)

    todo(job) <+ add(jobs) & each(job, jobs)
    awaited(job) <+ add_awaited(jobs) & each(job, jobs)
    todo(job) <- cancel() & todo(job)
    plain.due(job) <= todo(job)
    coroutine.due(job) <= awaited(job)
    todo(job) <- plain(job, _)
    awaited(job) <- coroutine(job, _)


cluster = Cluster(chores=Chores * 1)
