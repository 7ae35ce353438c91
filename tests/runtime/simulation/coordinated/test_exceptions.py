"""The judge grants an exception of the guarantees only where it applies.

Each run has the made-up rows of `bloomish sim`.
"""

import pytest

from bloomish.runtime.simulation.coordinated.load_with_original import attach_original
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.audit.programs import (
    COUNTING,
    OPEN,
    PASSING,
    RANKS,
    REPAIRED,
    adding,
    cluster,
    filled,
    relayed,
)

pytestmark = pytest.mark.slow
STORING = "seen(k, v) <+ c(_, k, v)"
OVERWRITING = "value(k, v) <+- c(_, k, v)"
SHOWING = "done(k, v) <= c(_, k, v)"
FILLING = "value(k, v) <+- a(_, k, v)"


def objections(text, seeds, faults):
    """Yield the objections to a plan that inserts nothing."""
    original = cluster(text)
    deployed = original.compile()
    judged = attach_original(original, deployed, [], TargetSpec("judged", coordinate=True))
    settings = SimulationSettings(judged, parse_rates(faults), ticks=200)
    for seed in range(seeds):
        yield from map(str, run_seed(settings, seed).violations)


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
INBOX = """seen(k, v) <+ a(_, k, v); seen(k, v) <- seen(k, v)
    value <= [(0, 1)]; value(0, n - 1) <+- seen(_, _) & value(0, n) & (n > 0)"""
CONFLICT = "c(x, 0, v) <~ a(_, _, v) & shops(x)\n  shop:\n    value(k, v) <+ c(_, k, v)"
READING = """value <= [(0, 9)]; value(0, 0) <+- c(_, _, 0)
    b(x, k, v) <~ c(_, _, 1) & value(k, v) & clients(x)"""
WRONG = {
    "a salary is lost": (timed(adding("c"), "0, 5"), "it would change value"),
    "a salary is paid twice": (timed(adding("c"), "0, 5"), "counted twice: value"),
    "each number is kept": (timed(STORING, "n - 1, 1"), "it would change seen"),
    "only the first firing sends": (timed(STORING, "0, 1", " & (n < 2)"), "it would change seen"),
    "a retry is acknowledged and passed on": (
        REPAIRED["a relay acknowledges a retry, and passes it on"][0],
        "lost: Wire.c",
    ),
    "a fill undoes a delete": (REPAIRED["a timer expires only other rows"][0], "has undone Wire.c"),
    "a standing row is stale": (following(OVERWRITING), "has replaced the newer"),
    "a lookup is early": (OPEN["a lookup overtakes its relayed key"][0], "overtaken: noted"),
    "one queue has two tables": (OPEN["one queue orders rows for two tables"][0], "overtaken:"),
    "the second row takes the key": (numbered("value(k, v) <+ c(_, k, v)"), "overtaken: value"),
    "an output is out of order": (numbered(SHOWING).replace("n % 2", "0"), "overtaken: done"),
    "a read overtakes a write": (numbered(READING), "overtaken: Wire.b"),
    "a flush is early": (OPEN["a flush drops a row that lacks its partner"][0], "that it joins"),
}
"""Programs that need coordination, with words of an objection to a plan without any."""
TORN = {
    "a listed key is missing": f"value <= [(0, 9)]; {LISTED}",
    "a listed key fails its test": f"value <= [(0, 9), (1, 0)]; {LISTED} & (n > 0)",
    "a standing rule refuses": INBOX,
    "a key conflict behind a gateway": CONFLICT,
}
REPEATED = {
    "heartbeats are counted": timed(COUNTING, "0, 1"),
    "only the last number is kept": timed(OVERWRITING, "0, n"),
    "each third firing sends": timed(STORING, "0, 1", " & (n % 3 == 0)"),
    "rows take turns": timed(STORING, "n % 3, 1"),
    "an amount has an id": timed(f"{STORING}; {adding('c')} & notin(seen(k, _))", "0, 5"),
}


@pytest.mark.parametrize("name", WRONG)
def test_a_row_that_makes_a_difference_is_not_excused(name):
    text, words = WRONG[name]
    assert any(words in found for found in objections(text, 100, "default,delay=0.3"))


@pytest.mark.parametrize("name", TORN)
def test_a_part_that_takes_effect_only_in_part_is_refused(name):
    assert any("was refused" in found for found in objections(paid(TORN[name]), 5, "none"))


@pytest.mark.parametrize("name", REPEATED)
def test_a_repeated_row_may_be_lost_or_arrive_twice(name):
    assert not [*objections(REPEATED[name], 3, "loss=0.3,duplicate=0.3")]


def test_a_row_for_an_output_may_be_lost_before_a_durable_channel():
    wire = "  wire:\n    c = channel(to=Address, k=int, v=int, durable=True)\n"
    assert not [*objections(wire + relayed(PASSING, "done(k, v) <= c(_, k, v)"), 3, "loss=0.5")]


def test_an_output_may_show_the_rows_of_two_relays_in_any_order():
    wire = "".join(f"    {name} = channel(to=Address, k=int, v=int, fifo=True)\n" for name in "ac")
    found = objections(f"  wire:\n{wire}{numbered(SHOWING)}", 10, "loss=0.4,delay=0.3")
    assert not [text for text in found if text.startswith("overtaken:")]


def test_a_flushed_row_may_be_lost_only_for_a_table_in_memory():
    client = """seen(k, v) <+ put(k, v); seen(k, v) <- beat(_) & seen(k, v)
    a(x, k, v) <~ beat(_) & seen(k, v) & relays(x)"""
    in_memory = f"seen = table(k=int, v=int); {STORING}"
    assert next(objections(relayed(PASSING, STORING, client), 3, "loss=0.5")).startswith("lost:")
    assert not [*objections(relayed(PASSING, in_memory, client), 3, "loss=0.5")]


def test_a_late_fill_may_undo_a_delete_if_it_expires():
    def is_undone(cache):
        return any("has undone" in found for found in objections(filled(cache), 12, "delay=0.6"))

    assert is_undone(FILLING)
    assert not is_undone(f"{FILLING}; value(k, v) <- beat(n) & value(k, v) & (n % 3600 == 0)")


def test_a_counted_timer_of_copies_fires_once_for_all():
    text = f"""  server * 2:
    assume("copies", value); value <= [(0, 0)]; c(x, 0, 1) <~ beat(_) & workers(x)
  worker:
    {COUNTING}
"""
    assert next(objections(text, 1, "none")).startswith("counted twice: value")
    assert not [*objections(text.replace("copies", "varies"), 1, "none")]


def test_a_timer_fires_once_for_all_the_periods_of_a_pause():
    text = """  server:
    value <= [(0, 0)]; value(0, n + 1) <+- beat(_) & value(0, n); seen(0, n) <= beat(n)
"""
    deployed = cluster(text).compile()
    judged = attach_original(cluster(text), deployed, [], TargetSpec("judged", coordinate=True))
    world = World(judged, planned=[NodeFault("pause", "server-0", SECOND // 2, 9 * SECOND // 2)])
    world.run(11 * SECOND // 2)
    assert {*world.rows("server-0", "seen")} == {(0, 1), (0, 2)}
    assert {*world.rows("server-0", "value")} == {(0, 2)}
