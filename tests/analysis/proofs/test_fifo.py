"""A FIFO channel with one sender counts as a log.  The explorer judges these verdicts."""

from random import Random

import pytest

from bloomish import ProgramError, check
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import compare_endings, compare_replicas
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.convergence_check import ConvergedCollection
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.workload import Insert

SOURCE = """
from bloomish import *
from bloomish import _
from bloomish.programs.log.ordering import Replicated
to, k, v, w, c = variables("to k v w c")

class Wire(Program):
    down = channel(to=Address, k={key}, v=int, {options})
    drop = channel(to=Address, k=int, fifo=True)
    aside = channel(to=Address, k=int, durable=True)

down, drop, aside = Wire.down, Wire.drop, Wire.aside

class Primary(Wire):
    backups = roster("backup")
    write = input(k=int, v=int)
    best = scratch(k=Key(int), v=int)
    later = scratch(k=int, v=int)
    best(k, max_(v)) <= write(k, v)
    {sends}

class Backup(Wire):
    store = table(k=Key(int), v=int, durable=True)
    other = table(k=int, v=int)
    step = scratch(k=int, v=int)
    {takes}

cluster = Cluster(primary=Primary * {primaries}, backup=Backup * 2)
"""
EACH = "down(to, k, v) <~ write(k, v) & backups(to)"
BEST = "down(to, k, v) <~ best(k, v) & backups(to)"
DROPS = "drop(to, k) <~ write(k, 2) & backups(to)"
LOGGED = (
    "log = use(Replicated, replica='primary'); "
    "down(to, field(c, 0, int), field(c, 1, int)) <~ log.deliver(_, c) & backups(to)"
)
STORES = "store(k, v) <+- down(_, k, v)"
DELETES = "store(k, v) <- drop(_, k) & store(k, v)"
FLAGGED = "needs coordination"


def written(folder, sends=BEST, takes=STORES, options="fifo=True", key="int", primaries=1):
    path = folder / f"pair_{len([*folder.glob('*.py')])}.py"
    parts = {"sends": sends, "takes": takes, "options": options, "key": key}
    path.write_text(SOURCE.format(**parts, primaries=primaries))
    return str(path)


def word(verdict):
    return verdict.word + " per node" * verdict.own


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("expected", "parts"),
    [
        ("ordered", {}),
        (FLAGGED, {"options": "durable=True"}),
        (FLAGGED, {"primaries": 2}),
        (FLAGGED, {"sends": EACH}),
        (FLAGGED, {"sends": EACH, "key": "Key(int)"}),
        (FLAGGED, {"sends": f"{BEST}; down(to, k + 1, v) <~ best(k, v) & backups(to)"}),
        ("ordered", {"key": "Key(int)"}),
        ("ordered", {"sends": EACH, "takes": "store(k, max_(v)) <+- down(_, k, v)"}),
        ("ordered", {"sends": f"{BEST}; {DROPS}", "takes": f"{STORES}; {DELETES}"}),
        (
            FLAGGED,
            {
                "sends": f"{BEST}; {DROPS.replace('drop', 'aside')}",
                "takes": f"{STORES}; {DELETES.replace('drop', 'aside')}",
            },
        ),
        ("ordered per node", {"sends": f"{BEST} & ((to == 'backup-0') | (v > 1))"}),
        ("ordered", {"takes": "store(k, v) <+ down(_, k, v) & notin(store(k, _))"}),
        (
            FLAGGED,
            {"takes": "step(k, v) <+ down(_, k, v); store(k, v) <+- step(k, v) & down(_, k, _)"},
        ),
        ("monotone", {"sends": EACH, "takes": "store(k, 1) <= down(_, k, _)"}),
    ],
)
def test_the_verdict_on_a_backup(tmp_path, expected, parts):
    report = check(written(tmp_path, **parts))
    assert word(report.verdict("backup.store")) == expected
    assert "contradict" not in report.verdict("backup.store").proof


@pytest.mark.slow
def test_a_sender_that_applies_one_command_per_tick_sends_no_conflict(tmp_path):
    verdict = check(written(tmp_path, sends=LOGGED)).verdict("backup.store")
    assert (word(verdict), verdict.evidence) == ("ordered", "assumed")
    sharing = f"{LOGGED}; log.touched(c, (c,)) <= log.entering(_, c)"
    assert check(written(tmp_path, sends=sharing)).verdict("backup.store").word == FLAGGED


@pytest.mark.slow
def test_a_report_names_the_sender_and_no_race_that_its_order_forbids(tmp_path):
    asks = "ask = input(k=int); told = output(v=int); told(v) <= ask(k) & store(k, v)"
    report = check(written(tmp_path, takes=f"{STORES}; {asks}"))
    assert "primary-0" in report.verdict("backup.store").advice
    assert report.verdict("backup.store").evidence == "proved"
    assert [point.rule for point in report.verdict("backup.told").points] == ["told_1"]
    (point,) = check(written(tmp_path, sends=EACH)).verdict("backup.store").points
    assert "not the rows of one tick" in point.why


def drawn_rules(chance):
    """Return rules for the primary and for the backups."""

    def pick(*choices):
        return chance.choice(choices)

    def sending():
        body = pick("best(k, v)", "best(k, v)", "write(k, v)", "later(k, v)", "best(v, k)")
        test = pick("", "", "", " & (v > 1)", " & (to > 'backup-0')", " & notin(later(k, _))")
        head = pick("down(to, k, v)", "down(to, k, v)", "down(to, 1, v)", "drop(to, k)")
        return f"{head} <~ {body} & backups(to){test}"

    def taking():
        source = pick(
            *["down(_, k, v)"] * 4, "step(k, v)", "other(k, v)", "drop(_, k) & store(k, v)"
        )
        test = pick(
            *[""] * 4,
            " & notin(store(k, _))",
            " & notin(other(k, v))",
            " & notin(drop(_, k))",
            " & notin(step(k, _))",
            " & store(k, w) & (w < v)",
        )
        head = pick(
            *["store(k, v) <+-"] * 3,
            "store(k, sum_(v)) <+-",
            "store(k, v) <+",
            "store(k, v) <-",
            "other(k, v) <+",
            "other(k, v) <-",
            "step(k, v) <+",
            "step(k, v) <=",
        )
        return f"{head} {source}{test}"

    sends = [pick(BEST, sending()), *(sending() for _ in range(pick(0, 1)))]
    takes = [pick(STORES, "store(k, min_(v)) <+- down(_, k, v)", taking())]
    takes += (taking() for _ in range(pick(0, 1, 1, 2)))
    return "; ".join(["later(k, v) <+ best(k, v)", *sends]), "; ".join(takes)


def judged_by_runs(folder, seed):
    """Return whether a program gets `ordered`.  Its backups must then be equal in all runs."""
    sends, takes = drawn_rules(Random(seed))
    path = written(folder, sends, takes)
    try:
        verdict = check(path, explore=False).verdict("backup.store")
    except ProgramError:
        return False
    if word(verdict) != "ordered":
        return False
    for rows in ([(1, 1), (1, 2)], [(1, 2), (2, 1)], [(1, 1), (1, 2), (1, 3)]):
        inserts = [Insert(0, "primary-0", "write", (row,)) for row in rows]
        space = explore(load_cluster(path), inserts, ExplorationLimits(5000, duplicates=0))
        ends, wanted = (
            compare_endings(space),
            ConvergedCollection("store", ("backup-0", "backup-1")),
        )
        assert not space.violations, (sends, takes)
        assert not compare_replicas(space, ends, [wanted]).apart, (sends, takes)
    return True


@pytest.mark.slow
def test_backups_that_are_proved_equal_are_equal(tmp_path):
    assert sum(judged_by_runs(tmp_path, seed) for seed in range(8)) >= 2


@pytest.mark.campaign
def test_backups_that_are_proved_equal_are_equal_with_many_seeds(tmp_path, many_seeds):
    assert sum(judged_by_runs(tmp_path, seed) for seed in many_seeds)
