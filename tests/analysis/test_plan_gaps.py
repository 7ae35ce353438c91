"""Nodes warn of the gaps of their plan.  They object to new ones, and so does `check --against`."""

import asyncio
import json

import pytest

from bloomish import BloomishError, ir, join
from bloomish.analysis.audit.required_guarantees import NotUnderstood
from bloomish.analysis.plan_gaps import added_gaps, is_missing_proof, plan_gaps
from bloomish.cli.main import run
from bloomish.runtime.node import plan_validation
from tests.analysis.audit.test_audit import LIKES
from tests.releases.test_stored_plans import file_for

NEED = "all copies of server.likes must hold the same row"
SOUND = LIKES.replace("likes(a, here)", 'likes(a, "server-0")')
LONGER = LIKES.replace("class Server(Wire):", "class Server(Wire):\n    notes = table(text=str)")


def test_a_gap_is_not_new_because_it_has_moved():
    old = ["open need: /my apps/a.py:3: b is lost\n  help: x", "broken guarantee: a.py:4, 9 race"]
    new = ["open need: b.py:5: b is lost\n  help: y", "broken guarantee: b.py:6, 12 race"]
    again = "open need: b.py:8: b is lost"
    assert [*added_gaps(old, [*new, again, "not proved: c"])] == [again, "not proved: c"]


def test_each_missing_proof_is_a_gap_and_a_cost_is_none():
    warnings = ["WARNING: slow", "WARNING: even with `--coordinate`, these are not proved: s.a, b"]
    assert plan_gaps(warnings) == ("not proved: s.a", "not proved: b")


@pytest.mark.slow
@pytest.mark.parametrize("is_store", [False, True], ids=["source", "store"])
@pytest.mark.parametrize("was_open", [False, True], ids=["new need", "old need"])
@pytest.mark.usefixtures("starts_with_gaps")
def test_only_a_new_gap_makes_an_upgrade_unsafe(tmp_path, capsys, caplog, was_open, is_store):
    file = file_for(LIKES if was_open else SOUND, ["server-0", "server-1", "phone-0"], tmp_path)

    async def start():
        async with join(file, name="server-0", data=tmp_path):
            pass

    old = tmp_path / f"{tmp_path.name}.py"
    if is_store:
        old = tmp_path / "server-0.sqlite"
        for starts in (1, 2):  # the second plan comes from the cache
            asyncio.run(start())
            assert caplog.text.count(NEED) == starts * was_open
    (new := tmp_path / "new.py").write_text(LONGER)
    command = ["check", str(new), "--against", str(old), "--coordinate"]
    assert run([*command, "--format", "json"]) == (not was_open)
    gaps = json.loads(capsys.readouterr().out)["gaps"]
    kinds = [gap.partition(":")[0] for gap in gaps]
    assert kinds == ([] if was_open else ["broken guarantee", "open need"]), gaps


@pytest.mark.slow
@pytest.mark.parametrize("was_open", [False, True], ids=["new need", "old need"])
def test_a_node_refuses_an_edit_that_adds_a_gap(tmp_path, monkeypatch, was_open):
    def start(source):
        file = file_for(source, ["server-0", "server-1", "phone-0"], tmp_path)
        with join(file, name="server-0", data=tmp_path) as node:
            return node.contents("likes")

    with monkeypatch.context() as patch:
        patch.setattr(plan_validation, "require_complete_plan", lambda *_: None)
        start(LIKES if was_open else SOUND)
    if was_open:
        assert start(LONGER) == []
    else:
        with pytest.raises(BloomishError, match=f"(?s)an edit needs a complete plan.*{NEED}"):
            start(LONGER)
        assert start(SOUND) == []


def test_an_audit_that_gives_up_is_a_missing_proof():
    need = NotUnderstood("this rule", ir.Span("a.py", 3)).need
    assert is_missing_proof(f"open need: {need}")
    assert not is_missing_proof("open need: a.py:3: b is lost")
