"""What `bloomish status` makes of the statuses of a partitioned service."""

import pytest

from bloomish.runtime.node.status.health import NoAnswer, assess_health
from bloomish.runtime.operate.cluster.link_probes import _nodes_of_other_groups
from tests.runtime.node.status.test_health import said, status


def group(role, size=1, version="aa", spans_groups=False, is_partitioned=True, **more):
    members = tuple(f"{role}-{number}" for number in range(size))
    commits = {"locked": 0, "queued": 0, "owed": {}} if is_partitioned else None
    service = {"pending": 0, "still_due": {}, "commits": commits}
    service |= {"version": version, "spans_groups": spans_groups}
    statuses = {name: status(name, members, service=service, **more) for name in members}
    statuses[members[0]]["logs"][0]["leads"] = True
    return statuses


@pytest.mark.parametrize(("is_partitioned", "option"), [(True, " --node s1"), (False, "")])
def test_the_query_for_excused_rows_names_their_group(is_partitioned, option):
    statuses = group("s0", 3, is_partitioned=is_partitioned)
    statuses |= group("s1", 3, is_partitioned=is_partitioned)
    statuses["s1-0"]["service"]["excused"] = ["long"]
    (warning,) = assess_health(statuses).warnings
    assert f"`bloomish query long{option}`" in warning


def test_no_upgrade_restarts_a_replica_whose_store_is_deleted():
    statuses = group("s0", 3) | group("s1", 3, "bb")
    folder = {"store": "s0-1.sqlite", "was_empty": False, "is_deleted": True, "unused_stores": []}
    statuses["s0-1"]["folder"] = folder
    (mixed,) = (one for one in assess_health(statuses).problems if "different versions" in one)
    assert "wait until you have repaired s0-1" in mixed and "install" not in mixed


def test_groups_of_different_versions_are_not_healthy():
    assert not assess_health(group("s0", 3) | group("s1") | group("s2")).problems
    assert said(assess_health(group("s0", 3) | group("s1", 1, "bb") | group("s2")).problems) == [
        "the groups run different versions of the service, so calls from one version to another "
        "fail: aa at s0, s2; bb at s1"
    ]
    unrelated = group("s0", is_partitioned=False) | group("s1", 1, "bb", is_partitioned=False)
    assert not assess_health(unrelated).problems


@pytest.mark.parametrize("role", ["s0", "s1"])
@pytest.mark.parametrize("is_all_down", [False, True])
@pytest.mark.parametrize(("size", "down"), [(1, 1), (2, 1), (2, 2), (3, 1), (3, 2), (3, 3)])
def test_only_a_majority_can_replace_a_member(role, size, down, is_all_down):
    statuses = group("s0") | group("s1") | group(role, size)
    lost = statuses if is_all_down else [f"{role}-{size - 1 - number}" for number in range(down)]
    text = "\n".join(assess_health(statuses | dict.fromkeys(lost, "down")).problems)
    has_majority = (size, down, is_all_down) == (3, 1, False)
    assert ("members replace" in text) == ("empty" in text) == has_majority
    assert ("`bloomish restore" in text) != has_majority
    assert "--group s0" not in text


@pytest.mark.parametrize("size", [1, 3])
def test_no_disk_is_emptied_if_a_whole_group_is_of_another_cluster(size):
    statuses = group("s0", size, identity="anew")
    statuses |= group("s1", 3, identity="ours") | group("s2", 3, identity="ours")
    problems = assess_health(statuses).problems
    assert [problem.partition(":")[0] for problem in problems] == [*group("s0", size)]
    assert all("empty" not in problem and "`bloomish restore" in problem for problem in problems)
    assert all("from a restore, start all nodes" in problem for problem in problems)


def test_a_log_that_is_all_down_is_not_founded_anew():
    for problem in assess_health(dict.fromkeys(group("s", 3), "down")).problems:
        assert problem.index("`bloomish restore") < problem.index("Otherwise, if its disk is lost")


@pytest.mark.parametrize("spans_groups", [False, True])
@pytest.mark.parametrize("absent", ["", "s0", "s2"])
def test_the_restore_of_a_group_waits_for_the_groups_that_it_asks(absent, spans_groups):
    statuses = {"s1-0": "down"}
    for role in ("s0", "s2"):
        silent = {f"{role}-0": NoAnswer("no answer", "wait")}
        statuses |= silent if role == absent else group(role, spans_groups=spans_groups)
    is_needed = absent == "s0" or (absent == "s2" and spans_groups)
    assert (f"first bring back {absent}" in str(assess_health(statuses).problems)) == is_needed


@pytest.mark.parametrize("lost", [("s1", "s2"), ("s0", "s2")])
@pytest.mark.parametrize("left", [0, 1])
def test_two_lost_groups_get_one_restore(lost, left):
    statuses = {}
    for role in ("s0", "s1", "s2"):
        statuses |= group(role, 3, spans_groups=True)
    statuses |= {f"{role}-{number}": "down" for role in lost for number in range(left, 3)}
    fixes = [one.fix for one in assess_health(statuses).findings if "restore" in one.fix]
    assert len(fixes) == 2 and "first bring back" not in str(fixes)
    assert all("SOURCES --group {} --group {} --data".format(*lost) in fix for fix in fixes)


@pytest.mark.parametrize("foreign", [1, 2])
def test_only_a_majority_of_the_right_cluster_replaces_a_foreign_disk(foreign):
    statuses = group("s0", 3, identity="ours") | group("s1", 3, identity="ours")
    for number in range(foreign):
        statuses[f"s1-{number}"]["identity"] = "other"
    text = str(assess_health(statuses).problems)
    assert ("members replace" in text) == ("--group s1" not in text) == (foreign == 1)


def test_the_latest_disks_come_before_a_restore_if_commits_are_forgotten():
    statuses = group("s0", forgotten_commits="s1 has forgotten them") | group("s1")
    (problem,) = assess_health(statuses).problems
    assert problem.index("latest data folders") < problem.index("`bloomish restore")


AHEAD = {"time": 10.0, "agreed": 9000.0, "set_back": 0.0}
RIGHT = AHEAD | {"agreed": 10.0}


@pytest.mark.parametrize(
    ("other", "option"),
    [
        (group("s0", clock=RIGHT), ""),
        ({"s0-0": "down"}, " --group s1"),
        (group("s0", why_not_ready="no majority"), " --group s1"),
        (group("s0", clock=RIGHT | {"ahead_of_client": 60.0}), " --group s1"),
    ],
)
def test_a_repair_is_limited_to_its_group_if_another_one_is_in_its_way(other, option):
    own = group("s1", clock=AHEAD)
    hidden = {"table": "notes", "what": "notes", "rows": 1}
    own["s1-0"]["service"] |= {"hidden": [hidden], "missing_migrations": ["cents"]}
    text = "\n".join(map(str, assess_health(other | own).findings))
    for command in ("reset-time", "drop-hidden notes", "accept-version"):
        assert f"`bloomish admin {command}{option}`" in text


@pytest.mark.parametrize("spans_groups", [False, True])
def test_a_group_that_a_reset_has_left_out_is_named_when_all_answer(spans_groups):
    statuses = group("s0", 3, spans_groups=spans_groups, clock=RIGHT)
    statuses |= group("s1", 3, spans_groups=spans_groups, clock=RIGHT | {"set_back": 8990.0})
    assert ("has left out s0," in str(assess_health(statuses).warnings)) == spans_groups
    assert not assess_health(statuses | {"s2-0": "down"}).warnings


def test_a_group_that_refuses_group_0_is_not_healthy():
    statuses = group("s0") | group("s1", refused_group_0="it is new\n  help: restore it")
    assert assess_health(statuses).problems == [
        "s1-0: takes no copies, because it is new\n  help: restore it"
    ]


@pytest.mark.parametrize("spans_groups", [False, True])
def test_the_links_between_groups_are_tried_before_a_call_needs_them(spans_groups):
    statuses = group("s0", 3) | group("s1", spans_groups=spans_groups) | group("s2")
    peers = {name: {*_nodes_of_other_groups(name, one, statuses)} for name, one in statuses.items()}
    assert peers["s0-0"] == peers["s0-1"] == {"s1-0", "s2-0"}
    assert peers["s1-0"] == {"s0-0", "s0-1", "s0-2"} | ({"s2-0"} if spans_groups else set())


def test_a_lock_for_a_forgotten_commit_gets_a_restore_that_takes_a_source_for_each_group():
    statuses = group("s0", forgotten_commits="keys of s0 are locked") | group("s1")
    (problem,) = assess_health(statuses).problems
    assert "restore SOURCES" in problem and "latest data folder" not in problem


def test_an_older_disk_that_has_served_is_restored_from_its_own_store():
    unlisted = {"count": 1, "groups": ["s1"], "oldest": ["send 7"]}
    (problem,) = assess_health(group("s0", unlisted_commits=unlisted) | group("s1")).problems
    assert "1 torn commit with s1: send 7" in problem and "--group s0 --accept-torn" in problem


@pytest.mark.parametrize("kind", ["fork", "gap", "gap after a fork"])
def test_a_log_that_has_gone_back_warns_of_lost_calls(kind):
    broken = {"kind": kind, "seconds_ago": 5.0, "has_copy": True}
    backup = {"age_seconds": 1.0, "late": False, "last_break": broken}
    warnings = assess_health(group("s0", backup=backup) | group("s1")).warnings
    assert ("are lost, up to 5 s ago" in str(warnings)) == (kind != "gap")
