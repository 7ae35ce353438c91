"""The judge rejects each plan of release 0.8.0 that was wrong in silence, and accepts today's."""

import json
import subprocess
import sys
from typing import NamedTuple

import pytest

from bloomish import coordinate
from bloomish.analysis.result_cache import deserialize_plan
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec

PLANNING = """
import json, sys
from bloomish import coordinate
from bloomish.analysis.remembered import planned_text
made = coordinate(sys.argv[1])
assert made.status == 0
print(json.dumps([(guess.role, guess.taken.line) for guess in made.plan.guesses]))
print(planned_text((made.deployed, ())))
"""
HEADER = """
from bloomish import *
from bloomish import _
held, key, node, number, other, time = variables("held key node number other time")
"""
LOCKS = """
class Wire(Program):
    acquire = channel(to=Address, client=Address, key=int)
    release = channel(to=Address, client=Address, key=int)
    granted = channel(to=Address, key=int)

class Server(Wire):
    owners = table(key=Key(int), client=Address, durable=True)
    owners(key, node) <+ Wire.acquire(_, node, key) & notin(owners(key, _))
    owners(key) <- Wire.release(_, node, key) & owners(key, node)
    Wire.granted(node, key) <~ Wire.acquire(_, node, key) & notin(owners(key, _))

class Client(Wire):
    servers = roster("server")
    lock = input(key=int)
    unlock = input(key=int)
    mine = table(key=int)
    Wire.acquire(node, here, key) <~ lock(key) & servers(node)
    Wire.release(node, here, key) <~ unlock(key) & servers(node)
    mine(key) <+ Wire.granted(_, key)
    mine(key) <- unlock(key)

cluster = Cluster(server=Server * 3, client=Client)
"""
BILLS = LOCKS.replace("mine(key) <- unlock(key)", "").replace(
    "mine = table(key=int)", "mine = table(key=int, at=float, durable=True)"
).replace("mine(key) <+", "mine(key, now()) <+")  # fmt: skip
BUCKET = """
class Wire(Program):
    take = channel(to=Address, key=int)

class Server(Wire):
    refill = periodic(1.0)
    tokens = table(key=Key(int), number=int, durable=True)
    assume("copies", tokens)
    tokens <= [(0, 0)]
    tokens(key, 0) <+- Wire.take(_, key)
    tokens(key, number + 1) <+- refill(_) & tokens(key, number)

class Client(Wire):
    servers = roster("server")
    drain = input(key=int)
    Wire.take(node, key) <~ drain(key) & servers(node)

cluster = Cluster(server=Server * 3, client=Client)
"""
BANKS = """
class Wire(Program):
    debit = channel(to=Address, number=int)
    credit = channel(to=Address, number=int)
    extra = channel(to=Address, bank=Address, number=int)

class Bank(Wire):
    balance = table(key=Key(str), number=int, durable=True)
    assume("varies", balance)
    assume("decides", balance)
    balance <= [("a", 10), ("b", 0)]
    balance("a", held - number) <+- Wire.debit(_, number) & balance("a", held) & (held >= number)
    balance("b", held + number) <+- Wire.credit(_, number) & balance("b", held)

class Third(Wire):
    {third}

class Teller(Wire):
    thirds = roster("third")
    transfer = input(source=Address, target=Address, number=int)
    {teller}

cluster = Cluster(bank=Bank * {banks}, third=Third, teller=Teller)
"""
DEBIT = "Wire.debit(node, number) <~ transfer(node, _, number); "
CREDIT = "Wire.credit(node, number) <~ transfer(_, node, number); "
EXTRA = "Wire.extra(node, other, number) <~ transfer(other, _, number) & thirds(node); "
ONE_BANK = BANKS.format(
    banks=1, third="pass", teller=DEBIT + CREDIT + 'assume("together", Wire.debit, Wire.credit)'
)
GATEWAY = BANKS.format(
    banks=2,
    third="Wire.debit(node, number) <~ Wire.extra(_, node, number)",
    teller=EXTRA + CREDIT + 'assume("together", Wire.extra, Wire.credit)',
)
AUDITED = BANKS.format(
    banks=2,
    third="trail = table(number=int, durable=True); trail(number) <= Wire.extra(_, _, number)",
    teller=DEBIT + CREDIT + EXTRA + 'assume("apart", Wire.debit, Wire.extra)',
)
CACHE = """
class Wire(Program):
    relayed = channel(to=Address, key=int)
    fill = channel(to=Address, key=int)
    evict = channel(to=Address, key=int)

class Store(Wire):
    relays = roster("relay")
    caches = roster("cache")
    write = input(key=int)
    remove = input(key=int)
    rows = table(key=int, durable=True)
    rows(key) <+ write(key)
    rows(key) <- remove(key)
    Wire.relayed(node, key) <~ write(key) & relays(node)
    Wire.evict(node, key) <~ remove(key) & caches(node)

class Relay(Wire):
    caches = roster("cache")
    Wire.fill(node, key) <~ Wire.relayed(_, key) & caches(node)

class Cache(Wire):
    cached = table(key=int, durable=True)
    cached(key) <+ Wire.fill(_, key)
    cached(key) <- Wire.evict(_, key)

cluster = Cluster(store=Store, relay=Relay, cache=Cache)
"""
SHOP = """
class Shop(Program):
    price = input(key=int, number=int, time=int)
    order = input(key=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    prices = table(key=int, number=int)
    charged = output(key=int, number=int, final=True)
    prices(key, number) <= price(key, number, _)
    charged(key, number) <= order(key, _) & prices(key, number)

cluster = Cluster(shop=Shop)
"""
CONTROLLERS = """
class Wire(Program):
    beat = channel(to=Address, worker=Address)
    elected = channel(to=Address, worker=Address)

class Controller(Wire):
    workers = roster("worker")
    review = periodic(1.5)
    seen = table(worker=Key(Address), time=float, durable=True)
    leader = table(key=Key(int), worker=Address, durable=True)
    latest = scratch(worker=Address)
    seen(node, now()) <+- Wire.beat(_, node)
    latest(argmax(node, by=time)) <= review(_) & seen(node, time) & notin(leader(_, _))
    leader(0, node) <+ latest(node)
    Wire.elected(other, node) <~ latest(node) & workers(other)

class Worker(Wire):
    controllers = roster("controller")
    pulse = periodic(1.0)
    boss = table(worker=Address, durable=True)
    Wire.beat(node, here) <~ pulse(_) & controllers(node)
    boss(node) <= Wire.elected(_, node)

cluster = Cluster(controller=Controller * 3, worker=Worker * 3)
"""


def release_at_once(run):
    run.go(2)
    for key in range(4):
        run.insert("client-0", "lock", (key,))
        for _ in range(1_000):
            if any(row[0] == key for row in run.rows("client-0", "mine")):
                break
            run.go(0.001)
        run.insert("client-0", "unlock", (key,))
        run.go(0.2)


def transfer_twice(run):
    target = [node for node in run.nodes if node.startswith("bank")][-1]
    run.insert("teller-0", "transfer", ("bank-0", target, 3))
    run.go(1)
    run.insert("teller-0", "transfer", ("bank-0", target, 50))


def write_and_remove(run):
    for key in range(6):
        run.insert("store-0", "write", (key,))
        run.go(0.001)
        run.insert("store-0", "remove", (key,))
        run.go(0.2)


def order_before_price(run):
    for name, row in (("order", (1, 20)), ("price", (1, 3, 10)), ("watermark", (100,))):
        run.insert("shop-0", name, row)
        run.go(0.5)


class Case(NamedTuple):
    source: str
    play: object
    objection: str
    is_repaired: bool = True
    """If not, today's plan has status 1."""
    needs_guess: bool = False
    """Whether 0.8.0 never asked the question.  The judge then gets today's guess."""
    asks: bool = False
    """Whether the plan of today asks a question, and goes on with the first answer."""


CASES = {
    "two clients hold one lock": Case(LOCKS, release_at_once, "counted twice: mine"),
    "a reply counts three times": Case(BILLS, release_at_once, "counted twice: mine"),
    "each replica fires a timer": Case(BUCKET, lambda run: run.go(4), "invented: refill"),
    "together at one node": Case(ONE_BANK, transfer_twice, "torn transaction: Wire.credit(50)"),
    "together behind a gateway": Case(GATEWAY, transfer_twice, "torn transaction:", False),
    "apart for an audit row": Case(
        AUDITED, transfer_twice, "torn transaction:", needs_guess=True, asks=True
    ),
    "a delete overtakes a write": Case(CACHE, write_and_remove, "overtaken: cached", False),
    "a lookup does not wait": Case(SHOP, order_before_price, "lost: charged"),
    "deciders split": Case(CONTROLLERS, lambda run: run.go(2), "copies differ:", needs_guess=True),
}


def objections(original, deployed, verdicts, guesses, play):
    spec = TargetSpec("case", coordinate=True)
    world = JudgedWorld(attach_original(original, deployed, verdicts, spec, unwritten=guesses))
    run = SimulatedRun(world, 2_000)
    play(run)
    run.go(2)
    world.heal()
    world.judge_when_quiescent()
    return [str(violation) for violation in world.violations]


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.sample("two clients hold one lock", "together at one node", "a lookup does not wait")
@pytest.mark.parametrize("name", CASES)
def test_the_judge_rejects_the_old_plan_only(name, release_at, tmp_path):
    case = CASES[name]
    path = tmp_path / f"{name.replace(' ', '_')}.py"
    path.write_text(HEADER + case.source)
    command = [sys.executable, "-c", PLANNING, str(path)]
    printed = subprocess.check_output(command, cwd=tmp_path, env=release_at("78deb7d6"), text=True)
    old_guesses, _, old_plan = printed.partition("\n")
    original = load(str(path))
    today = coordinate(original)
    guesses = today.plan.unwritten_lines if case.needs_guess else json.loads(old_guesses)
    found = objections(original, deserialize_plan(old_plan)[0], [], guesses, case.play)
    assert any(objection.startswith(case.objection) for objection in found), found
    assert today.status == int(case.asks or not case.is_repaired)
    if case.is_repaired:
        verdicts = verdicts_of(today)
        assert not objections(
            original, today.deployed, verdicts, today.plan.unwritten_lines, case.play
        )
