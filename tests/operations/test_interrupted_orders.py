"""A command that changes a running cluster meets a node's full disk, or a kill, at each step.

No other row may change, and the same command must then finish the change.
"""

import shutil
import time
from collections.abc import Callable
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest

from bloomish import BloomishError, NodeUnavailable
from bloomish.programs.log.interface import Configuration
from bloomish.programs.serving.partitions import stuck
from bloomish.runtime.node.replica import stalled_commands
from bloomish.runtime.node.startup import NodeOptions
from bloomish.runtime.operate.pipes import node_connections
from tests.operations.cashbook import version, words
from tests.operations.slips import each_full_disk, each_kill
from tests.programs.serving.partitions.tripwire import start_behind_a_tripwire
from tests.runtime.node.recovery.test_window_recovery import RATE
from tests.runtime.operate.continuous.test_continuous import pay
from tests.runtime.operate.edits.sites import Site, site_of
from tests.runtime.operate.pipes.test_pipelines import PROGRAM
from tests.runtime.operate.test_group_restore import program
from tests.runtime.operate.test_torn_restore import SOURCE as DEPOTS
from tests.services.test_history import CENTS, EUROS, UNDECLARED, WARNING, bank_of
from tests.services.test_rollbacks import FIRST, SECOND
from tests.waiting import until

HERE = Path(__file__).parent
COORDINATED = "coordinate = true"


class Order(NamedTuple):
    site: Site
    words: str
    node: str
    """The node whose disk fills."""
    kept: Callable[[], object]
    """Return what the command must not change."""
    is_done: Callable[[], bool] = lambda: False
    """Needed for a command that fails if nothing is left to do."""


# Each scene yields an order, and checks afterwards that the order has had its effect.


def found(folder, patch):
    patch.setattr(
        "bloomish.runtime.node.startup.NodeOptions", partial(NodeOptions, waits_for_founding=True)
    )
    with site_of(folder, version(folder), "book-0", "book-1", begins=False) as site:
        site.start("book-0", "book-1")
        (own := folder / "book-0" / "notes").write_text("mine")
        yield Order(site, "found", "book-0", own.read_text)
        pay(site, "first")
        until(lambda: words(site) == ["first", "first"])


def give_up(folder, patch):
    def positions():
        logs = (node.status()["logs"][0] for node in site.nodes.values())
        return [stall["position"] for log in logs for stall in log["stalls"]]

    def lengths():
        return [site.rows("lengths", name) for name in names]

    names = "replica-0", "replica-1"
    patch.setattr(stalled_commands, "FIRST_TRY", 0.1)
    with site_of(folder, HERE / "endless.py", *names, settings=COORDINATED) as site:
        site.nodes[names[0]].insert("take", [("1", "old")])
        until(lambda: all(lengths()))
        patch.setattr(stalled_commands, "BEAT_SECONDS", 0.0001)  # no pause ends from here on
        site.nodes[names[0]].insert("take", [("2", "spin inf")])
        until(lambda: len(positions()) == 2)
        yield Order(
            site, f"admin give-up {positions()[0]}", names[0], lengths, lambda: not positions()
        )
        site.nodes[names[0]].insert("take", [("3", "new")])
        until(lambda: [sorted(rows) for rows in lengths()] == [[("new", 4), ("old", 3)]] * 2)


def reset_time(folder, patch):
    def agreed():
        return site.nodes["book-0"].status()["clock"]["agreed"]

    clock, hour = time.time, 3600
    patch.setattr("bloomish.runtime.node.status.clock_status.NOTICED", 600)
    more = "paid = table(word=str, at=float); paid(word, now()) <+ pay(_, _, word, _)"
    with site_of(folder, version(folder, more=more), "book-0", begins=False) as site:
        with patch.context() as wrong:
            wrong.setattr(time, "time", lambda: clock() + 8 * hour)
            site.start("book-0")
            pay(site, "old")
            until(lambda: agreed() and site.rows("paid"))  # a status may lag by a tick
        assert agreed() > clock() + hour
        yield Order(site, "admin reset-time", "book-0", lambda: site.rows("paid"))
        pay(site, "new")
        paid = until(lambda: dict(site.rows("paid")).get("new"))
        assert abs(paid - clock()) < hour  # the time has gone back only once


@contextmanager
def windows(folder):
    """Run a node that counts the rows of two inputs in windows, beside a file with 30 rows."""
    more = "other = input(id=int, key=int, time=int); rows <= other"
    (program := folder / "windows.py").write_text(PROGRAM.format(more=more))
    (folder / "given.jsonl").write_text("".join(f"[{n}, 1, {n}]\n" for n in range(30)))
    with site_of(folder, program, "node-0", settings=COORDINATED) as site:
        yield site, f"source given={folder}/given.jsonl --lateness 0 --until-quiet"


def frontier(site):
    return site.nodes["node-0"].status()["frontiers"][0]["number"]


def idle(folder, patch):
    with windows(folder) as (site, feeding):
        assert site.run(*feeding.split())[0] == 0 and frontier(site) is None
        # The node forgets the rows of the two windows that the order closes.
        yield Order(site, "admin idle other", "node-0", lambda: sorted(site.rows("rows"))[-10:])
        until(lambda: frontier(site) == 29)
        assert sorted(site.rows("rows")) == [(n, 1, n) for n in range(20, 30)]


def skip(folder, patch):
    def is_suspended():
        return bool(site.nodes["job-0"].status().get("suspended"))

    (program := folder / "rate.py").write_text(RATE.format(more=""))
    (seen := folder / "seen.jsonl").write_text('["a", 1, 4, 0]\n["b", 1, 0, 0]\n')
    with site_of(folder, program, "job-0", settings=COORDINATED) as site:
        site.run("source", f"seen={seen}", "--lateness", 0, "--end")
        until(is_suspended)
        yield Order(site, "admin skip --all", "job-0", seen.read_text, lambda: not is_suspended())
        site.run("sink", f"rate={folder}/rate.jsonl", "--until-quiet")
        assert len((folder / "rate.jsonl").read_text().splitlines()) == 1
        assert len(site.run("rejected", "--format", "json")[1].splitlines()) == 1


def source(folder, patch):
    def gives_up(notes, subject, why):
        raise BloomishError("the operator ends a source that waits for its node")

    patch.setattr(node_connections, "TIMEOUT", 1.0)
    with windows(folder) as (site, feeding):
        patch.setattr(node_connections.WaitReporter, "report_waiting", gives_up)
        yield Order(site, feeding, "node-0", (folder / "given.jsonl").read_text)
        assert sorted(site.rows("rows")) == [(n, 1, n) for n in range(30)]
        assert not site.nodes["node-0"].rejected_rows()


def drop_hidden(folder, patch):
    patch.setattr("bloomish.runtime.store.rollback_hiding.BLOCK", 2)
    with bank_of(folder, FIRST) as bank:
        bank.install(SECOND)
        for number in range(5):
            bank.site.nodes["bank-0"].ask("pay", f"ref {number}", 1, "memo", timeout=60)
        bank.site.nodes["bank-0"].ask("note", "ref 0", "tea", timeout=60)
        bank.install(FIRST)
        yield Order(bank.site, "admin drop-hidden --all", "bank-0", lambda: bank.site.rows("paid"))
        bank.install(SECOND)
        assert [memo for *_, memo in bank.site.rows("paid")] == [""] * 5
        assert not bank.site.rows("notes")


def repair(folder, patch):
    names = "replica-0", "replica-1"
    with site_of(folder, HERE / "stamps.py", *names) as site:
        site.nodes[names[0]].ask("put", "x", timeout=60)
        (lost,) = until(lambda: site.rows("stamps", names[1]))
        yield Order(site, f"admin repair --from {names[0]}", names[1], lambda: site.rows("stamps"))
        assert site.rows("stamps", names[1]) == site.rows("stamps") != [lost]
        assert any(f"- stamps{lost}" in one.read_text() for one in folder.glob("*/*.diff"))


def commits(folder, patch):
    def states():
        return [row[-1] for row in site.rows(stuck.DOUBTS, "s0-0")]

    target = program(folder, DEPOTS.replace("groups=3", "groups=2"))
    with site_of(folder, target, "s0-0", "s1-0", begins=False) as site:
        tripwire = start_behind_a_tripwire(site, "s0-0", "s1-0")
        site.found("s1-0")
        site.nodes["s0-0"].ask("receive", "0/a", 100, timeout=60)
        tripwire.is_armed = True
        while not site.rows(stuck.OLD_LOCKS, "s0-0"):
            with pytest.raises(NodeUnavailable):
                site.nodes["s0-0"].ask("send", "0/a", "1/b", 2, timeout=2)
        order = "admin commits unlock --all --group s0"
        yield Order(site, order, "s0-0", partial(site.rows, "stock", "s0-0"))
        assert states() == [False] and not site.rows(stuck.LOCKS, "s0-0")


def accept_version(folder, patch):
    with bank_of(folder, EUROS) as bank:
        bank.site.nodes["bank-0"].ask("pay", "tea", 4, timeout=60)
        bank.install(CENTS)
        bank.install(UNDECLARED)
        assert WARNING in bank.site.run("status", "--timeout", 60)[1]
        yield Order(bank.site, "admin accept-version", "bank-0", lambda: bank.site.rows("paid"))
        assert WARNING not in bank.site.run("status", "--timeout", 60)[1]


def members(action, folder, patch):
    def disk():
        ((configuration,),) = site.rows("serving.order.log.roll", "book-0")
        return dict(Configuration(*configuration).members).get("book-2")

    def is_done():
        return disk() is None if action == "remove" else disk() not in (old, None)

    with site_of(folder, version(folder), "book-0", "book-1", "book-2") as site:
        pay(site, "old")
        if action == "add":
            assert site.run("members", "remove", "book-2")[0] == 0
        if action != "remove":
            site.stop("book-2")
            shutil.rmtree(folder / "book-2")
            site.start("book-2")
        old, order = disk(), f"members {action} book-2"
        yield Order(site, order, "book-0", partial(site.rows, "payments"), is_done)
        assert is_done()
        pay(site, "new")
        until(lambda: len(site.rows("payments", "book-1" if action == "remove" else "book-2")) == 2)


def case(scene, fault, tier, *arguments):
    name = "-".join([scene.__name__, *arguments, fault])
    marks = getattr(pytest.mark, tier)
    return pytest.param(contextmanager(partial(scene, *arguments)), fault, marks=marks, id=name)


@pytest.mark.parametrize(
    ("scene", "fault"),
    [
        case(accept_version, "full", "campaign"),
        case(commits, "full", "campaign"),
        case(commits, "killed", "campaign"),
        case(drop_hidden, "full", "campaign"),
        case(found, "full", "campaign"),
        case(found, "killed", "campaign"),
        case(give_up, "full", "campaign"),
        case(give_up, "killed", "campaign"),
        case(idle, "full", "campaign"),
        case(idle, "killed", "slow"),
        case(members, "full", "campaign", "add"),
        case(members, "full", "campaign", "remove"),
        case(members, "killed", "campaign", "replace"),
        case(repair, "full", "campaign"),
        case(reset_time, "full", "campaign"),
        case(reset_time, "killed", "slow"),
        case(skip, "full", "campaign"),
        case(skip, "killed", "slow"),
        case(source, "full", "slow"),
    ],
)
def test_an_order_changes_nothing_else_and_can_be_repeated(tmp_path, monkeypatch, scene, fault):
    with scene(tmp_path, monkeypatch) as (site, order, node, kept, is_done):
        before, command = kept(), partial(site.run, *order.split())
        if fault == "killed":
            runs = each_kill(command, is_done)
        else:  # a command would wait for the node that has stopped
            briefly = (
                () if order.startswith(("admin idle", "admin skip", "source")) else ("--timeout", 2)
            )
            runs = each_full_disk(site, node, partial(command, *briefly), is_done)
        for _ in runs:
            assert kept() == before
