"""The judge grants an exception of the guarantees only where it applies.

The plans are written by hand, so these tests do not depend on the planner.
"""

from dataclasses import replace

import pytest

from bloomish.runtime.simulation.coordinated.load_with_original import attach_original
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault, parse_schedule
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case
from tests.runtime.simulation.coordinated import planted

pytestmark = pytest.mark.slow
STORING = "seen(k, v) <+ c(_, k, v)"
OVERWRITING = "value(k, v) <+- c(_, k, v)"
SHOWING = "done(k, v) <= c(_, k, v)"
FILLING = "value(k, v) <+- a(_, k, v)"
PASSING = "c(x, k, v) <~ a(_, k, v) & servers(x)"
COUNTING = "value <= [(0, 0)]; value(0, n + 1) <+- c(_, _, _) & value(0, n)"
ADDING = "value <= [(0, 0)]; value(k, n + v) <+- c(_, k, v) & value(k, n)"
RANKS = "rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= relays(x)"


def judged(text, fifo="", lossy="", unwritten=()):
    """Return a cluster whose plan only makes some channels FIFO or lossy."""

    @planted.in_collections
    def plan(found):
        if found.kind == "channel" and found.name in fifo.split():
            return replace(found, durable=True, fifo=True)
        return replace(found, loss="lossy") if found.name in lossy.split() else found

    original = Case("", text, {}).cluster()
    spec = TargetSpec("judged", coordinate=True)
    return attach_original(original, plan(original.compile()), [], spec, unwritten=unwritten)


def objections(text, seeds, faults, **plan):
    """Yield the objections to runs with the made-up rows of `bloomish sim`."""
    settings = SimulationSettings(judged(text, **plan), parse_rates(faults), ticks=200)
    for seed in range(seeds):
        yield from map(str, run_seed(settings, seed).violations)


def played(text, schedule, inserts=("0.2 put",), **plan):
    """Return the objections to one run.  Each insert has a time, an input, and perhaps a client."""
    cluster = judged(text, **plan)
    world = JudgedWorld(cluster, planned=parse_schedule(schedule, cluster.nodes))
    for time, name, *client in map(str.split, inserts):
        node = client[0] if client else "client-0"
        world.at(round(float(time) * SECOND), world.insert, node, name, [(0, 5)])
    world.run(6 * SECOND)
    world.heal()
    world.run(9 * SECOND)
    world.judge_when_quiescent()
    return "; ".join(map(str, world.violations))


def direct(server, client="c(x, k, v) <~ put(k, v) & servers(x)"):
    return f"  server:\n    {server}\n  client:\n    {client}\n"


def relayed(relay, server, client="a(x, k, v) <~ put(k, v) & relays(x)"):
    """Return a client whose rows `a` pass a relay, and reach the server as `c`."""
    return f"  relay:\n    {relay}\n{direct(server, client)}"


def timed(server, row, condition=""):
    """Return a client whose firing `n` sends a row through a relay."""
    return relayed(PASSING, server, f"a(x, {row}) <~ beat(n) & relays(x){condition}")


def numbered(server):
    """Return a client that numbers its rows, and sends them through two relays in turn."""
    client = f"""{RANKS}; value <= [(0, 0)]; value(0, n + 1) <+- put(_, _) & value(0, n)
    a(x, 0, n) <~ put(_, _) & value(0, n) & rank(n % 2, x)"""
    return relayed(PASSING, server, client).replace("relay:", "relay * 2:")


def paid(server):
    """Return a transaction of a part `a` for the server, and a part that never fails."""
    return f"""  server:
    {server}
  worker:
    noted(k, v) <+ b(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ put(k, v) & workers(x)
    assume("together", a, b)
"""


def following(server):
    """Return a server that follows a table of a client."""
    return f"""  server:
    {server}
  client:
    value(0, v) <+- put(_, v); c(x, k, v) <~ value(k, v) & servers(x)
"""


LISTED = "value(m, n - 1) <+- a(_, k, _) & each(m, [0, 1]) & value(m, n)"
KEEPING = "value(0, when(n >= 1, n - 1, n)) <+- a(_, _, _) & value(0, n)"
INBOX = """seen(k, v) <+ a(_, k, v); seen(k, v) <- seen(k, v)
    value <= [(0, 1)]; value(0, n - 1) <+- seen(_, _) & value(0, n) & (n > 0)"""
CONFLICT = "c(x, 0, v) <~ a(_, _, v) & shops(x)\n  shop:\n    value(k, v) <+ c(_, k, v)"
READING = """value <= [(0, 9)]; value(0, 0) <+- c(_, _, 0)
    b(x, k, v) <~ c(_, _, 1) & value(k, v) & clients(x)"""
ACKNOWLEDGING = f"b(x, k, v) <~ a(_, k, v) & clients(x); {PASSING}"
RETRYING = """noted(k, v) <+ put(k, v); noted(k, v) <- b(_, k, v)
    a(x, k, v) <~ beat(_) & noted(k, v) & relays(x)"""
FILLED = direct(
    f"{FILLING}; value(k, v) <- c(_, k, _) & value(k, v)",
    """value(k, v) <+- put(k, v); a(x, k, v) <~ beat(_) & value(k, v) & servers(x)
    value(k, v) <- drop(k, _) & value(k, v); c(x, k, v) <~ drop(k, v) & servers(x)""",
)
JOINING = """seen(k, v) <+ c(_, k, v); noted(k, v) <+ put(k, v); seen(k, v) <- beat(_) & seen(k, v)
    total(k, n) <= beat(_) & seen(k, v) & noted(k, n)"""
WRONG = {
    "a salary is lost": (timed(ADDING, "0, 5"), "it would change value"),
    "a salary is paid twice": (timed(ADDING, "0, 5"), "counted twice: value"),
    "heartbeats are counted": (timed(COUNTING, "0, 1"), "counted twice: value"),
    "an old number replaces a new one": (timed(OVERWRITING, "0, n"), "overtaken: value"),
    "each number is kept": (timed(STORING, "n - 1, 1"), "it would change seen"),
    "only the first firing sends": (timed(STORING, "0, 1", " & (n < 2)"), "it would change seen"),
    "a retry is acknowledged and passed on": (
        relayed(ACKNOWLEDGING, STORING, RETRYING),
        "lost: Wire.c",
    ),
    "a standing row is stale": (following(OVERWRITING), "overtaken: value"),
    "the second row takes the key": (numbered("value(k, v) <+ c(_, k, v)"), "overtaken: value"),
    "an output is out of order": (numbered(SHOWING).replace("n % 2", "0"), "overtaken: done"),
    "a read overtakes a write": (numbered(READING).replace("n % 2", "0"), "overtaken: Wire.b"),
    "a flush is early": (direct(JOINING), "that it joins"),
}
"""Programs that need coordination, with words of an objection to a plan without any."""
TORN = {
    "a listed key is missing": f"value <= [(0, 9)]; {LISTED}",
    "a listed key fails its test": f"value <= [(0, 9), (1, 0)]; {LISTED} & (n > 0)",
    "a debit keeps the old value": f"value <= [(0, 0)]; {KEEPING}",
    "a standing rule refuses": INBOX,
    "a key conflict behind a gateway": CONFLICT,
}
REPEATED = {
    "the same row for ever": timed(STORING, "0, 1"),
    "a heartbeat is stamped": timed(
        "last = table(k=Key(int), at=float); last(k, now()) <+- c(_, k, _)", "0, 1"
    ),
    "only the greatest number is kept": timed(
        "most = table(k=Key(int), n=Max(int)); most(k, v) <= c(_, k, v)", "0, n"
    ),
    "a retry until it is acknowledged": relayed(
        "b(x, k, v) <~ a(_, k, v) & clients(x); seen(k, v) <= a(_, k, v)", "pass", RETRYING
    ),
    "an amount has an id": timed(f"{STORING}; {ADDING} & notin(seen(k, _))", "0, 5"),
}


@pytest.mark.parametrize("name", WRONG)
def test_a_row_that_makes_a_difference_is_not_excused(name):
    text, words = WRONG[name]
    assert any(words in found for found in objections(text, 100, "default,delay=0.3"))


@pytest.mark.parametrize("name", TORN)
def test_a_part_that_takes_effect_only_in_part_is_refused(name):
    assert any("was refused" in found for found in objections(paid(TORN[name]), 5, "none"))


@pytest.mark.parametrize("name", REPEATED)
def test_a_row_may_be_lost_or_arrive_twice_if_later_firings_make_up_for_that(name):
    assert not [*objections(REPEATED[name], 3, "loss=0.3,duplicate=0.3")]


IN_MEMORY = f"seen = table(k=int, v=int); {STORING}"
FINAL = "result(k, v) <= c(_, k, v)"
ANSWERING = "b(x, k, n) <~ c(_, k, _) & value(k, n) & clients(x)"
ASKING = "c(x, k, v) <~ put(k, v) & servers(x); done(k, v) <= b(_, k, v)"
DROPPED = "drop client-0>server-0#1"
CRASHED = f"{DROPPED}; restart client-0 1-1.1"
UNANSWERED = "oneway server-0>client-0 0-0.3; restart server-0 0.25-0.4"


@pytest.mark.parametrize("server", [IN_MEMORY, SHOWING, FINAL, STORING])
def test_only_a_crash_or_a_line_lets_a_row_be_lost(server):
    assert played(direct(server), DROPPED).startswith("lost: Wire.c")
    assert not played(direct(server), DROPPED, fifo="c")
    assert not played(
        direct(server), DROPPED, lossy="c", unwritten=[("client", 'assume("lossy", Wire.c)')]
    )
    assert bool(played(direct(server), CRASHED)) == (server in (FINAL, STORING))


def test_copies_in_memory_must_not_miss_a_row():
    text = direct(f'{IN_MEMORY}; assume("copies", seen)').replace("server:", "server * 2:")
    assert "copies differ: seen" in played(text, CRASHED)


def test_a_crash_may_lose_the_answer_to_a_read_but_not_to_a_write():
    write = direct(f"{COUNTING}; {ANSWERING}", ASKING)
    assert played(write, UNANSWERED, fifo="c").startswith("lost: Wire.b")
    assert not played(write, UNANSWERED, fifo="b c")
    assert not played(direct(f"value <= [(0, 0)]; {ANSWERING}", ASKING), UNANSWERED, fifo="c")


def test_a_lossy_row_must_not_come_late():
    inserts = "0.2 put", "1.5 drop"
    unwritten = [("client", 'assume("lossy", a)')]
    for fault in ("delay", "duplicate"):
        late = f"{fault} client-0>server-0#1 +2.0"
        assert "overtaken: value" in played(FILLED, late, inserts, fifo="c", unwritten=unwritten)
        assert not played(FILLED, late, inserts, fifo="c", lossy="a", unwritten=unwritten)


def test_a_standing_row_must_be_repeated():
    text = direct(
        "seen(k, v) <+ c(_, k, v); seen(k, v) <- a(_, k, v)",
        "noted(k, v) <+ put(k, v); c(x, k, v) <~ noted(k, v) & servers(x)\n"
        "    a(x, k, v) <~ drop(k, v) & servers(x)",
    )
    inserts = "0.2 put", "1.5 drop"
    assert "but no longer taken" in played(text, "", inserts, fifo="a c")
    assert not played(text, "", inserts, fifo="a", lossy="c")


BUFFERING = """seen(k, v) <+ a(_, k, v); seen(k, v) <- beat(_) & seen(k, v)
    c(x, k, v) <~ beat(_) & seen(k, v) & servers(x)"""
TO_RELAY = "a(x, k, v) <~ put(k, v) & relays(x)"
DELETING = f"{OVERWRITING}; value(k, v) <- b(_, k, _) & value(k, v)"
TWO_ROUTES = {
    "a delete overtakes a write": (PASSING, DELETING, "drop", "pause relay-0 0.1-2"),
    "the same, behind a buffer": (BUFFERING, DELETING, "drop", ""),
    "an effect overtakes its cause": (
        PASSING,
        "seen(k, v) <+ b(_, k, v); noted(k, v) <+ c(_, k, v) & seen(k, v)",
        "put",
        "oneway client-0>server-0 0.1-2",
    ),
}
"""A relay, a server, the input that sends `b` directly, and a fault that swaps `b` and `c`."""


@pytest.mark.parametrize("name", TWO_ROUTES)
def test_rows_on_two_routes_may_be_swapped_only_with_a_line(name):
    relay, server, source, fault = TWO_ROUTES[name]
    client = f"{TO_RELAY}; b(x, k, v) <~ {source}(k, v) & servers(x)"
    inserts = ["0.2 put", *["0.5 drop"] * (source == "drop")]
    assert played(relayed(relay, server, client), fault, inserts, fifo="a b c").startswith(
        "overtaken:"
    )
    stated = f'{server}; assume("unordered", b, c)'
    assert not played(relayed(relay, stated, client), fault, inserts, fifo="a b c")


def test_a_relay_may_hold_back_one_row_and_pass_another_on():
    relay = f"{BUFFERING}; b(x, k, v) <~ answer(_, k, v) & servers(x)"
    text = relayed(relay, DELETING, f"{TO_RELAY}; answer(x, k, v) <~ drop(k, v) & relays(x)")
    assert not played(text, "", ["0.2 put", "0.5 drop"], fifo="a answer b c")


OUTBOX = """seen(k, v) <+ a(_, k, v); seen(k, v) <- b(_, k, v)
    c(x, k, v) <~ beat(_) & seen(k, v) & servers(x)"""


@pytest.mark.parametrize("relay", [BUFFERING, OUTBOX], ids=["flushed", "acknowledged"])
def test_a_restart_may_empty_a_buffer_only_with_a_line(relay):
    def found(relay):
        server = f"{STORING}; b(x, k, v) <~ c(_, k, v) & relays(x)"
        return played(relayed(relay, server), "restart relay-0 0.4-0.5", fifo="a b c")

    in_memory = f"seen = table(k=int, v=int); {relay}"
    assert "a restart has emptied it" in found(in_memory)
    assert not found(f'{in_memory}; assume("forgets", seen)')
    assert not found(relay)


def test_the_rows_of_a_bundle_act_in_one_tick():
    client = "a(x, k, v) <~ put(k, v) & servers(x); c(x, k, v) <~ put(k, v) & servers(x)"
    text = direct("seen(k, v) <= a(_, k, v); noted(k, v) <+ c(_, k, v) & seen(k, v)", client)
    assert not played(text, "", fifo="a c")
    assert "sent them together" in played(text, "drop client-0>server-0#2", fifo="a")


def test_an_output_may_show_the_rows_of_two_relays_in_any_order():
    wire = "".join(f"    {name} = channel(to=Address, k=int, v=int, fifo=True)\n" for name in "ac")
    found = objections(f"  wire:\n{wire}{numbered(SHOWING)}", 10, "loss=0.4,delay=0.3")
    assert not [text for text in found if text.startswith("overtaken:")]


def test_a_counted_timer_of_copies_fires_once_for_all():
    text = f"""  server * 2:
    assume("copies", value); value <= [(0, 0)]; c(x, 0, 1) <~ beat(_) & workers(x)
  worker:
    {COUNTING}
"""
    assert next(objections(text, 1, "none")).startswith("counted twice: value")
    assert not [*objections(text.replace("copies", "varies"), 1, "none", fifo="c")]


def test_a_timer_fires_once_for_all_the_periods_of_a_pause():
    text = """  server:
    value <= [(0, 0)]; value(0, n + 1) <+- beat(_) & value(0, n); seen(0, n) <= beat(n)
"""
    world = World(
        judged(text), planned=[NodeFault("pause", "server-0", SECOND // 2, 9 * SECOND // 2)]
    )
    world.run(11 * SECOND // 2)
    assert {*world.rows("server-0", "seen")} == {(0, 1), (0, 2)}
    assert {*world.rows("server-0", "value")} == {(0, 2)}
