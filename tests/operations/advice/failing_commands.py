"""Commands that hang, replicas that differ, wrong clocks, and rules that fail."""

import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from bloomish import OutcomeUnknown
from bloomish.analysis import load_with_coordination
from bloomish.runtime.node.replica import stalled_commands
from tests.analysis.coordination.sample import with_limit
from tests.operations.advice import kinds
from tests.operations.advice.kinds import LOG, SERVICE, SERVICES, SITE
from tests.operations.advice.scenario import scenario
from tests.waiting import until

BY_LOG = (LOG, *SERVICES)
"""The replicas of these kinds run each command themselves."""
WORKER = """
class Worker(Wire):
    jobs = table(one=Key(int), n=int, durable=True)
    jobs <= [(0, 0)]
    jobs(0, m + 1) <+- Wire.job(_, _) & jobs(0, m)

cluster = Cluster(keep=Words * 3, worker=Worker)
"""
WIRE = "class Wire(Program):\n    job = channel(to=Address, n=int)\n\nclass Words(Wire):"
WITH_WORKER = replace(
    LOG.having('workers = roster("worker")')
    .having("Wire.job(node, n) <~ ask(_, _, _, _) & last(n) & workers(node)")
    .edited("class Words(Program):", WIRE)
    .edited("cluster = Cluster(keep=Words * 3)", WORKER),
    others=("worker-0",),
)
TIMER = (
    "ring = timer(word=str)\n"
    "    alarms = table(word=Key(str), hour=int)\n"
    "    arm = operation(word=str, hour=int, ordered=True)\n"
    "    alarms(word, n) <+- arm(word, n)\n"
    "    ring.due(word) <= alarms(word, n) & (24 // n > 24)\n"
    "    alarms(word) <- ring(word)"
)


def begin_to_put(site, word):
    """Send a word to the first replica, and do not wait for the answer."""
    with site.connect(site.first) as node:
        if site.kind in SERVICES:
            with suppress(OutcomeUnknown):
                node.ask("put", word, timeout=1)
        else:
            node.insert("put", [("request", word)])


@scenario(*BY_LOG, begins=False)
def a_command_that_never_ends(site):
    site.monkeypatch.setattr(stalled_commands, "FIRST_TRY", 0.2)
    site.monkeypatch.setattr(stalled_commands, "BEAT_SECONDS", 0.0001)  # no pause ends
    site.begin()
    if site.kind in SERVICES:  # the replica that gets a call tries it before the log has it
        site.monkeypatch.setattr(kinds, "SPARED", ["endless key"])
    begin_to_put(site, "endless key")
    site.follow("If the command never ends, `bloomish admin give-up")


@scenario(*BY_LOG)
def a_failed_command_that_waits_for_a_lost_member(site):
    site.stop(site.third)
    begin_to_put(site, "unreadable key")
    site.follow("can finish it or cannot ... `bloomish members remove")
    site.drop(site.third)


@scenario(*BY_LOG)
def replicas_that_differ(site):
    site.monkeypatch.setattr("bloomish.runtime.node.status.health.FRESH", 0)
    site.put("random key")
    said = site.status("choose a replica")
    site.stop(site.third)
    refusal = site.follow(
        "choose a replica: `bloomish admin repair", said, NAME=site.first, status=2
    )
    site.follow("gone for good, `bloomish members remove", refusal)
    site.drop(site.third)
    site.follow("choose a replica: `bloomish admin repair", said, NAME=site.first)


@scenario(LOG, SERVICE)
def replicas_that_differ_in_a_log_without_repairs(site):
    """Pretend that the log has the rules of an early release."""
    site.monkeypatch.setattr("bloomish.cli.repair.REPAIR_FROM", "no such input")
    site.put("random key")
    site.status("choose a replica")
    said = site.run(f"admin repair --from {site.first}", status=2)
    site.follow("run `bloomish backup BACKUP --node", said, BACKUP="copy", status=None)
    site.follow_restore("--node ... Then ... `bloomish restore", said, BACKUP="copy")


@scenario(*SERVICES, begins=False)
def an_agreed_time_that_is_ahead(site):
    clock = time.time
    with site.monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda: clock() + 8 * 3600)
        site.begin()
    site.follow("correct the clocks, then run `bloomish admin reset-time")


@scenario(SITE)
def a_site_that_resets_its_time_alone(site):
    site.stop(*site.kind.others)
    site.set_clocks_ahead(site.first)
    site.put("in the future", at=site.first)
    site.set_clocks_ahead()
    refusal = site.run("admin reset-time", status=2)
    assert "no node of keep0 is ready" in refusal and "add `--group`" in refusal
    assert "keep1: the agreed" in site.follow(
        "correct the clocks, then run `bloomish admin reset-time"
    )
    assert "agreed time" not in site.run("status", status=1)
    site.start(*site.kind.others)
    site.follow("let all groups take part: `bloomish admin reset-time")
    assert "agreed time" not in site.wait_for_health()


@scenario(*(kind.having(TIMER) for kind in SERVICES))
def a_due_rule_that_fails(site):
    with site.connect() as node:
        node.ask("arm", "first", 0)
    change = "UPDATE alarms SET hour = 7 WHERE word = 'first'"
    site.follow("change the row: `bloomish exec", STATEMENT=change)
    until(lambda: "fails" not in site.wait_for_health())


@scenario(WITH_WORKER, begins=False, is_in_ci=False)
def messages_that_a_node_has_missed(site):
    plan = load_with_coordination.deployment_and_warnings

    def plan_with_small_outboxes(*given):
        deployed, warnings = plan(*given)
        return with_limit(deployed, "keep", 4), warnings

    site.monkeypatch.setattr(
        load_with_coordination, "deployment_and_warnings", plan_with_small_outboxes
    )
    site.monkeypatch.setenv("XDG_CACHE_HOME", str(Path("cache").absolute()))
    site.begin()
    site.stop("worker-0")
    site.put(*map(str, range(8)))
    site.restart(*site.replicas)  # their connections would still have the messages
    site.start("worker-0")
    site.follow("Then accept the loss: `bloomish members replace")
