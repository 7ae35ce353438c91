"""The next step for each finding of `health` that has no line `help:` of its own."""

from __future__ import annotations

import re

_NODE = r"\S+: "
_LOG = r"the log\b[^:]* "
CURES = {
    rf"{_NODE}no answer within .*its port is open": (
        "look at the load, the memory and the disk of its machine. If it stays so, restart it"
    ),
    rf"{_NODE}no answer within ": "look at its machine, and at the network to it",
    rf"{_NODE}cannot reach (?P<name>\S+): ": (
        "start it again; its log says why it has stopped. If its disk is lost, start it with an "
        "empty one, then `bloomish members replace {name}`"
    ),
    rf"{_NODE}cannot reach ": "look at the network between them, and at their cluster files",
    rf"{_NODE}[\d,]+ rejected rows": (
        "the node's log names the rule that fails. `node.rejected_rows()` returns the rows, and "
        "`node.replay()` tries them again"
    ),
    rf"{_NODE}[\d,]+ rows of invariants": (
        "the node's log has these rows. Keep the data, and look for the cause"
    ),
    rf"{_NODE}the disk has only": "make room; the node stops when a write fails",
    rf"{_NODE}\S+ is suspended": "correct the rule or the rows; the node tries again by itself",
    rf"{_NODE}none of its commands": (
        "it does not reach the leader, or the leader reaches no majority. Cure the other problems"
    ),
    rf"{_NODE}applies no commands": "install their version of the program there, and restart it",
    rf"{_NODE}[\d,]+ slots behind": (
        "it catches up by itself. If the number grows, look at its disk and its processor"
    ),
    rf"{_NODE}replaces its rows": "wait until it has them",
    rf"{_NODE}has started, and does not vote": "start the members that are down",
    rf"{_NODE}its clock is": "correct the wrong one of the two clocks, for example with NTP",
    rf"{_NODE}\S+: [\d,]+ rows? still due": (
        "remove the cause; the service tries these rows again by itself"
    ),
    rf"{_NODE}\S+\.due fails": "correct the rule, or change the row with `bloomish exec`",
    rf"{_NODE}[\d,]+ free calls? only on": "keep this disk until the replica reaches the log again",
    rf"{_NODE}(cannot forget the ids|nobody can spend) .* until (?P<name>\S+) is back": (
        "start {name}, or `bloomish members remove {name}`"
    ),
    r"[^:]+: no call runs until a migration": "wait until each group has run the migration",
    rf"{_LOG}has no majority": (
        "start the members that are down. If most disks are lost, `bloomish restore` from a "
        "backup or from the newest store"
    ),
    rf"{_LOG}has no leader": "wait some seconds; the replicas elect one",
    r"with \d+ members?, no replica": "add replicas with `bloomish members add NAME`",
}
"""By how a finding begins.  The first pattern that fits counts."""


def with_cure(finding: str) -> tuple[str, str]:
    """Return what a finding says is wrong, and its cure; "" if none is known."""
    text, separator, own = finding.rpartition("\n  help: ")
    if separator:
        return text, own
    for start, cure in CURES.items():
        if found := re.match(start, finding):
            return finding, cure.format_map(found.groupdict())
    return finding, ""
