"""Three schedulers give each job to one living worker, and to another if that one falls silent.

Expected (model-labelled): a log at the schedulers, with an agreed time.
"""

from bloomish import Address, Cluster, Key, Program, _, argmin, assume, channel, here, input
from bloomish import notin, now, periodic, roster, scratch, table, variables

at, job, n, to, worker = variables("at job n to worker")


class Wire(Program):
    post = channel(to=Address, job=str, payload=int)
    pulse = channel(to=Address, worker=Address)
    start = channel(to=Address, job=str, payload=int)
    finish = channel(to=Address, worker=Address, job=str, result=int)


class Scheduler(Wire):
    look = periodic(0.5)
    waiting = table(job=Key(str), payload=int, durable=True)
    owner = table(job=Key(str), worker=Address, durable=True)
    done = table(job=Key(str), result=int, durable=True)
    pulses = table(worker=Key(Address), at=float)
    living = scratch(worker=Address, at=float)
    ended = scratch(job=str, result=int)
    assume("copies", waiting, owner, done, pulses)

    waiting(job, n) <+ Wire.post(_, job, n) & notin(done(job, _))
    pulses(worker, now()) <+- Wire.pulse(_, worker)
    living(worker, at) <= look(_) & pulses(worker, at) & (now() < at + 3.0)
    owner(job, argmin(worker, by=-at)) <+ (
        waiting(job, _) & notin(owner(job, _)) & living(worker, at)
    )
    owner(job, worker) <- look(_) & owner(job, worker) & notin(living(worker, _))
    Wire.start(worker, job, n) <~ owner(job, worker) & waiting(job, n)
    ended(job, n) <= Wire.finish(_, worker, job, n) & owner(job, worker)
    done(job, n) <+ ended(job, n)
    waiting(job, n) <- ended(job, _) & waiting(job, n)
    owner(job, worker) <- ended(job, _) & owner(job, worker)


class Worker(Wire):
    schedulers, beat = roster("scheduler"), periodic(1.0)

    Wire.pulse(to, here) <~ beat(_) & schedulers(to)
    Wire.finish(to, here, job, n * n) <~ Wire.start(_, job, n) & schedulers(to)
    assume("lossy", Wire.pulse, Wire.start, Wire.finish)


class Client(Wire):
    schedulers, submit = roster("scheduler"), input(request=str, payload=int)

    Wire.post(to, job, n) <~ submit(job, n) & schedulers(to)


cluster = Cluster(scheduler=Scheduler * 3, worker=Worker * 3, client=Client)
ORDERS = {"scheduler": "log"}
VICTIMS = ("worker-0", "scheduler-0", "worker-1", "scheduler-1")


def play(run):
    results = {(f"job {number}", number * number) for number in range(8)}
    for number in range(8):
        run.insert("client-0", "submit", (f"job {number}", number))
        run.go(0.2)
    for _second in range(60):
        if all(set(run.rows(f"scheduler-{k}", "done")) == results for k in range(3)):
            return
        run.go(1)
    raise AssertionError(run.rows("scheduler-0", "done"))
