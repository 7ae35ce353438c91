"""`check --against` says how a running cluster gets a further feature."""

import json

import pytest

from bloomish.cli.main import run

pytestmark = pytest.mark.slow

SOURCE = """
from bloomish import *
from bloomish import _
k, m, n, to, who = variables("k m n to who")
class Wire(Program):
    pass
{}
class Front(Wire):
    offices = roster("office")
{}
class Office(Wire):
    fronts = roster("front")
{}
cluster = Cluster(front=Front * 2, office=Office * 2)
"""
NOTE = (
    "    X = channel(to=Address, k=int, durable=True)",
    "    put_X = input(to=Address, k=int)\n    Wire.X(to, k) <~ put_X(to, k)",
    "    got_X = table(k=int, durable=True)\n    got_X(k) <= Wire.X(_, k)",
)
BACK = (NOTE[0], NOTE[2], NOTE[1])
COUNT = (
    """
    X = channel(to=Address, who=Address, k=int, durable=True)
    X_reply = channel(to=Address, n=int)""",
    """
    put_X = input(to=Address, k=int)
    Wire.X(to, here, k) <~ put_X(to, k)
    got_X = table(n=int, durable=True)
    got_X(n) <= Wire.X_reply(_, n)""",
    """
    X_count = table(k=Key(int), n=int, durable=True)
    X_count(k, 1) <+ Wire.X(_, _, k) & notin(X_count(k, _))
    X_count(k, n + 1) <+- Wire.X(_, _, k) & X_count(k, n)
    Wire.X_reply(who, n) <~ Wire.X(_, who, k) & X_count(k, n)""",
)
BROADCAST = (
    *COUNT[:2],
    COUNT[2].replace("<~ Wire.X(_, who, k)", "<~ fronts(who) & Wire.X(_, _, k)"),
)
JOIN = (*NOTE[:2], "    a_count(k) <- Wire.X(_, k)\n    b_count(k) <- Wire.X(_, k)")
TALLY = (
    NOTE[0],
    """
    put_X = input(k=int)
    Wire.X(to, k) <~ put_X(k) & offices(to)""",
    NOTE[2] + "\n    X_total = output(n=int, final=True)\n    X_total(count(k)) <= got_X(k)",
)
PAY = (
    """
    X_out = channel(to=Address, n=int, durable=True)
    X_in = channel(to=Address, n=int, durable=True)""",
    """
    put_X = input(source=Address, target=Address, n=int)
    Wire.X_out(to, n) <~ put_X(to, _, n)
    Wire.X_in(to, n) <~ put_X(_, to, n)
    assume("together", Wire.X_out, Wire.X_in)""",
    """
    X_sum = table(k=Key(int), n=int, durable=True)
    X_sum <= [(0, 100)]
    Wire.X_out.refuse("poor") <= Wire.X_out(_, n) & X_sum(0, m) & (m < n)
    X_sum(0, m - n) <+- Wire.X_out(_, n) & X_sum(0, m)
    X_sum(0, m + n) <+- Wire.X_in(_, n) & X_sum(0, m)""",
)


def source(features):
    parts = ([part.replace("X", name) for part in one] for name, one in features.items())
    return SOURCE.format(*map("\n".join, zip(*parts, strict=True)))


@pytest.fixture
def check(tmp_path, capsys):
    def report(old, new, *options):
        (before := tmp_path / "old.py").write_text(source(old))
        (after := tmp_path / "new.py").write_text(source(new))
        run(["check", str(after), "--against", str(before), *options])
        said = capsys.readouterr().out
        return json.loads(said) if "json" in options else said

    return report


@pytest.mark.parametrize("options", [(), ("--coordinate",)])
@pytest.mark.parametrize(
    ("added", "advice"),
    [
        ({"b": NOTE}, "in this order: office, then front"),
        ({"b": BACK}, "in this order: front, then office"),
        ({"b": COUNT}, "in this order: office, then front"),
        ({"b": BROADCAST}, "stop all nodes, because no order"),
        ({"b": NOTE, "c": BACK}, "stop all nodes, because no order"),
    ],
    ids=["forth", "back", "reply", "broadcast", "both"],
)
def test_the_receivers_of_a_new_channel_restart_first(check, added, advice, options):
    said = check({"a": COUNT}, {"a": COUNT} | added, *options)
    assert advice in said and "one node after the other" not in said, said


def test_channels_behind_a_queue_or_a_commit_are_not_new(check):
    same = {"a": COUNT, "b": PAY, "c": BACK}
    found = check(same, same, "--coordinate", "--format", "json")
    assert found["can_roll"] and not found["new_channels"] and not found["mechanisms"]


def test_a_sealed_channel_is_new_only_once(check):
    old = {"a": TALLY}
    assert not check(old, old, "--coordinate", "--format", "json")["new_channels"]
    said = check(old, old | {"b": TALLY}, "--coordinate")
    assert "office reads Wire.b from front" in said and "reads Wire.a " not in said, said
    said = check(old, old | {"b": PAY}, "--coordinate")
    assert "office reads Wire.b_in from front" in said and "reads Wire.a " not in said, said


def test_a_further_queue_rolls_and_moves_no_stored_command(check):
    said = check({"b": COUNT}, {"a": COUNT, "b": COUNT}, "--coordinate")
    assert "office: + a queue for Wire.a: restart the receivers first" in said, said
    assert "can roll" in said and "moves" not in said


def test_joined_queues_must_be_empty(check):
    old = {"a": COUNT, "b": COUNT}
    said = check(old, old | {"wipe": JOIN}, "--coordinate")
    assert "Wire.b moves to another queue: stop all input" in said, said
    assert "cannot roll" in said and "refused" not in said


def test_a_transaction_before_the_others_moves_none(check):
    said = check({"b": PAY}, {"a": PAY, "b": PAY}, "--coordinate")
    assert "+ atomic commit for Wire.a_out: stop all nodes" in said, said
    assert "Wire.b_out" not in said and "the upgrade is safe" in said, said


@pytest.mark.parametrize("names", ["a", "ab"])
def test_the_plan_tells_the_queues_of_a_role_apart(tmp_path, capsys, names):
    (file := tmp_path / "counts.py").write_text(source(dict.fromkeys(names, COUNT)))
    run(["coordinate", str(file), "--plan"])
    said = capsys.readouterr().out
    assert ("at office: a queue at each node, for Wire.a\n" in said) == (names == "ab"), said
