"""A job scheduler: workers take jobs under leases, and a webhook hears of each result.

A job whose lease has expired goes to the next worker, and only that worker can finish it. The
webhook is called at least once for each job, always with the same `Idempotency-Key`. Its address is
in the environment variable SCHEDULER_WEBHOOK of the replicas.
"""

import json
import os
from urllib.request import Request, urlopen

from bloomish import (
    Cluster, Key, Service, _, argmin, notin, now, operation, query, scratch, table, task, variables,
)

at, code, job, result, seconds, until, work, worker = variables(
    "at code job result seconds until work worker"
)


def call_webhook(key: str, job: str, result: str) -> int:
    """Post a result, and return the status. After an exception, the leader tries again."""
    body = json.dumps({"job": job, "result": result}).encode()
    headers = {"Content-Type": "application/json", "Idempotency-Key": key}
    with urlopen(Request(os.environ["SCHEDULER_WEBHOOK"], body, headers), timeout=5) as response:
        return int(response.status)


class Scheduler(Service):
    """Gives out the oldest job first."""

    queued = table(job=Key(str), work=str, at=float)
    leases = table(job=Key(str), worker=str, until=float)
    finished = table(job=Key(str), result=str)
    reported = table(job=Key(str), code=int)
    leased = scratch(job=str, worker=str)
    oldest = scratch(job=str)

    submit = operation(work=str, late=True)     # the id of the call names the job
    take = operation(worker=str, seconds=float).returns(job=str, work=str)
    renew = operation(job=str, worker=str, seconds=float)
    finish = operation(job=str, worker=str, result=str)
    report = task(call_webhook, job=str, result=str)
    progress = query(job=str).returns(state=str)

    leased(job, worker) <= leases(job, worker, until) & (until > now())
    oldest(argmin(job, by=at)) <= queued(job, _, at) & notin(leased(job, _))

    queued(job, work, now()) <+ submit(work) & submit.id(job)

    take.refuse("not positive") <= take(_, seconds) & (seconds <= 0)
    take.refuse("no job") <= take(_, _) & notin(oldest(_))
    leases(job, worker, now() + seconds) <+- take(worker, seconds) & oldest(job)
    take.answer(job, work) <= oldest(job) & queued(job, work, _)

    renew.refuse("no lease") <= renew(job, worker, _) & notin(leased(job, worker))
    leases(job, worker, now() + seconds) <+- renew(job, worker, seconds)

    finish.refuse("no lease") <= finish(job, worker, _) & notin(leased(job, worker))
    finished(job, result) <+ finish(job, _, result)
    queued(job, work, at) <- finish(job, _, _) & queued(job, work, at)
    leases(job, worker, until) <- finish(job, _, _) & leases(job, worker, until)

    report.due(job, result) <= finished(job, result) & notin(reported(job, _))
    reported(job, code) <+ report(job, _, code)

    progress.answer("queued") <= progress(job) & queued(job, _, _) & notin(leased(job, _))
    progress.answer("running") <= progress(job) & leased(job, _)
    progress.answer("finished") <= progress(job) & finished(job, _) & notin(reported(job, _))
    progress.answer("reported") <= progress(job) & reported(job, _)


cluster = Cluster(scheduler=Scheduler * 3)
