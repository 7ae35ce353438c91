"""What `prove` answers, and what `sim` and `explore` make of the same claims."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from bloomish import ProgramError
from bloomish.analysis.logic import induction_solver
from bloomish.cli.main import run
from bloomish.runtime.simulation.claims.prover_replay import claims_prover
from bloomish.targets.program_loading import load
from tests.analysis.induction.subjects import PROGRAMS, changed, subject, words

KEEPS = """
    put = input(n=int)
    kept = table(n=int)
"""
SMALL = """
    kept = across(Node.kept)
    large = invariant(n=int)
    large(n) <= kept(_, n) & (n > 5)
"""
ODD = """
    @function
    def odd(n: int) -> int:
        return sum(range(n)) % 2
"""


def keeps(folder: Path, rules: str, claims: str = "") -> str:
    return subject(folder, f"{KEEPS}    {rules}", f"{SMALL}    {claims}", ODD)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("rules", "word"),
    [
        ("kept(n) <= put(n) & (n <= 5)", "proved"),
        ("kept(n) <= put(n) & (n <= 6)", "broken"),
        ("kept(n + 1) <+ kept(n) & put(_) & (n < 5)", "proved"),
        ("kept(n + 1) <+ kept(n) & put(_) & (n <= 5)", "broken"),
        ("kept(n) <= put(n); kept(n) <- kept(n) & (n > 5)", "proved"),
        ("kept(n) <+ put(n); kept(n) <- kept(n) & (n > 5)", "broken"),
        ("kept <= [(6,)]", "broken"),
        ("kept(n) <= put(n) & (n <= 5) & (odd(n) == 1) & (now() > 3)", "proved"),
        ("kept(n) <= put(n) & (n <= n / 2 + 2)", "proved"),
        ("kept(odd(n) * 0) <= put(n) & (n < 3)", "unknown"),
        ("kept(n) <= put(n) & (n < 9) & (odd(n) == 2)", "unknown"),
    ],
)
def test_the_answer(rules: str, word: str, tmp_path: Path) -> None:
    assert words(keeps(tmp_path, rules)) == {"large": word}


@pytest.mark.parametrize(
    "rules",
    [
        "late = scratch(n=int); late(n) <+ put(n); kept(n) <= late(n)",
        "kept(m) <= kept(n) & put(m) & (n == 0)",
        "kept(sum_(n)) <+ put(n) & (n < 5)",
        "kept(index(n)) <+ put(n)",
        "kept(count()) <+ put(_)",
        "kept(tick_number()) <+ put(_)",
        "got = input(m=Max(int)); kept(9) <= got(m) & not_(m < 1) & not_(m >= 1)",
        "top = table(m=Max(int)); top(None) <= put(_); kept(9) <= top(m) & not_(m >= m)",
        "kept(9) <= put(n) & (n == 2) & notin(put(n / 1))",
        "two = input(a=Any, b=Any); kept(9) <= two(a, b) & (a == b) & notin(two(a, a))",
    ],
)
@pytest.mark.slow
def test_what_can_happen_is_not_proved_impossible(rules: str, tmp_path: Path) -> None:
    assert words(keeps(tmp_path, rules))["large"] != "proved"


@pytest.mark.slow
def test_an_unknown_names_the_feature_and_is_no_success(tmp_path: Path, capsys) -> None:
    assert run(["prove", keeps(tmp_path, "kept(odd(n)) <= put(n) & (n < 3)")]) == 3
    assert "a rule for `kept` has the function `odd`" in capsys.readouterr().out


@pytest.mark.slow
def test_nothing_is_proved_from_a_broken_invariant(tmp_path: Path) -> None:
    node = f"{KEEPS}    held = table(n=int); held(n) <= put(n); kept(n) <= held(n)"
    claims = "held = across(Node.held); big = invariant(n=int); big(n) <= held(_, n) & (n > 5)"
    claims += "; odd = invariant(n=int); odd(n) <= held(_, n) & (n > n)"
    found = words(subject(tmp_path, node, f"{SMALL}    {claims}".replace("odd", "absurd")))
    assert found["absurd"] == "proved" and found["big"] == "broken" and found["large"] != "proved"


@pytest.mark.slow
def test_two_invariants_do_not_prove_each_other(tmp_path: Path) -> None:
    twin = "twin = invariant(n=int); twin(n) <= kept(_, n) & (n >= 6)"
    found = words(keeps(tmp_path, "kept(n) <= put(n)", twin))
    assert sorted(found.values()) == ["broken", "unknown"]


ASSUMES = "put = across(Node.put); nodes = roster('node'); never = assumption(n=int); never(1) <= "


def test_an_assumption_on_inputs_is_used_and_listed(tmp_path: Path, capsys) -> None:
    target = keeps(tmp_path, "kept(n) <= put(n)", f"{ASSUMES}put(_, n) & (n > 5)")
    assert run(["prove", target, "--format", "json"]) == 0
    assert "`never`" in json.loads(capsys.readouterr().out)["assumed"][0]


def test_a_proof_says_what_it_leaves_open(tmp_path: Path, capsys) -> None:
    node = "put = input(n=int); kept = table(n=int); other = table(n=int)\n"
    node += "kept(n) <= put(n) & (n > 0)\nother(n) <= put(n)"
    claims = "kept = across(Node.kept); low = invariant(n=int); low(n) <= kept(_, n) & (n < 0)"
    path = Path(subject(tmp_path, node, claims))
    path.write_text(path.read_text().replace("(Safety)", '(Safety, left_open=["<b> is hard"])'))
    assert run(["prove", str(path)]) == 0
    stated, progress, unread = capsys.readouterr().out.partition("left open:\n")[2].splitlines()
    assert stated == "  <b> is hard" and "progress" in progress
    line = path.read_text().splitlines().index("    other(n) <= put(n)") + 1
    assert unread.startswith("  1 rule on which no claim depends: ")
    assert unread.endswith(f"{path.name}:{line}")
    assert run(["prove", str(path), "--format", "html"]) == 0
    assert ">&lt;b&gt; is hard<" in capsys.readouterr().out


def test_what_is_left_open_is_a_list_of_texts(tmp_path: Path) -> None:
    path = Path(keeps(tmp_path, "kept(n) <= put(n)", ""))
    path.write_text(path.read_text().replace("(Safety)", '(Safety, left_open="all")'))
    with pytest.raises(ProgramError, match="`left_open` takes a list of texts"):
        load(str(path))


@pytest.mark.slow
@pytest.mark.parametrize("excluded", ["put(_, _)", "nodes(_)", "nodes(_) & notin(put(_, _))"])
def test_assumptions_that_nothing_satisfies_are_an_error(excluded: str, tmp_path: Path) -> None:
    with pytest.raises(ProgramError, match="a proof would say nothing"):
        words(keeps(tmp_path, "kept(n) <= put(n)", ASSUMES + excluded))


def test_claims_remember_only_in_tables(tmp_path: Path) -> None:
    with pytest.raises(ProgramError, match="CLA04"):
        load(keeps(tmp_path, "", "old = scratch(n=int); old(n) <+ kept(_, n)"))


def test_a_target_without_claims_is_no_success(capsys) -> None:
    assert run(["prove", str(PROGRAMS / "quorum.py")]) == 2
    assert "nothing to prove" in capsys.readouterr().err


@pytest.mark.slow
def test_a_counterexample_is_small_and_stays_text(tmp_path: Path, capsys) -> None:
    node = "put = input(k=str); kept = table(k=str); kept(k) <= put(k)"
    claims = "kept = across(Node.kept); bad = invariant(k=str); bad(k) <= kept(_, k) & (k == '<b>')"
    target = subject(tmp_path, node, claims)
    assert run(["prove", target, "--format", "json"]) == 1
    scene = json.loads(capsys.readouterr().out)["invariants"][0]["counterexample"]
    assert (scene["before"], scene["arrives"]) == ({}, ['put("<b>")'])
    assert scene["added"] == {"node-0": ['kept("<b>")']}
    assert run(["prove", target]) == 1
    assert "may be unreachable" in capsys.readouterr().out
    assert run(["prove", target, "--format", "html"]) == 1
    assert "<ins>kept(&quot;&lt;b&gt;&quot;)</ins>" in capsys.readouterr().out


@pytest.mark.slow
def test_a_proof_shows_progress_and_is_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    target, shown = load(str(PROGRAMS / "election.py")), []
    assert claims_prover(target, show=shown.append).prove().status == 0
    assert "keep unelected_leader?" in shown[-1]
    induction_solver.answer_file.cache_clear()
    monkeypatch.setattr(induction_solver, "_make_solver", None)
    assert claims_prover(target).prove().status == 0


@pytest.mark.campaign
def test_the_report_is_the_same_under_every_hash_seed(tmp_path: Path) -> None:
    target = changed(tmp_path, "election", [("tally(term, n) & (n >", "tally(term, n) & (n >=")])
    reports = set()
    for seed in "12":
        changes = {"PYTHONHASHSEED": seed, "XDG_CACHE_HOME": str(tmp_path / seed)}
        command = [sys.executable, "-m", "bloomish", "prove", target]
        done = subprocess.run(command, env=os.environ | changes, capture_output=True, text=True)
        assert done.returncode == 1, done.stderr
        reports.add(done.stdout)
    assert len(reports) == 1


# ------------------------------------------------------------------ sim and explore

TELLS = """
    put = input(n=int)
    tell = channel(to=Address, n=int)
    nodes = roster("node")
    mine = table(n=int{durable})
    mine(n) <+ put(n)
    tell(a, n) <~ put(n) & nodes(a) & (a != here)
"""
CAUSED = """
    mine = across(Node.mine)
    tell = across(Node.tell)
    put = across(Node.put)
    uncaused = invariant(n=int)
    uncaused(n) <= tell(_, n) & notin(mine(_, n))
"""


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    "command",
    [
        ["prove"],
        ["explore", "--crashes", "2"],
        ["sim", "--no-coordinate", "--seeds", "20", "--rows", "8", "--faults", "restart=4"],
    ],
    ids=lambda command: command[0],
)
@pytest.mark.parametrize(("durable", "status"), [(", durable=True", 0), ("", 1)])
def test_all_three_judge_the_same_claims(command, durable, status, tmp_path: Path, capsys) -> None:
    """The message leaves in the tick that stages its cause.  Only a crash can part them."""
    assert run([*command, subject(tmp_path, TELLS.format(durable=durable), CAUSED)]) == status
    assert status == 0 or "uncaused(" in capsys.readouterr().out


def test_a_run_that_breaks_an_assumption_tests_nothing(tmp_path: Path, capsys) -> None:
    claims = f"{CAUSED}    never = assumption(n=int); never(n) <= put(_, n)"
    target = subject(tmp_path, TELLS.format(durable=""), claims)
    assert run(["explore", target, "--crashes", "2"]) != 1
    assert "VIOLATED" not in capsys.readouterr().out


@pytest.mark.slow
def test_explore_finds_the_run_behind_a_broken_invariant(tmp_path: Path, capsys) -> None:
    target = changed(
        tmp_path, "election", [("<~ voted(term, candidate)", "<~ ask(_, term, candidate)")]
    )
    assert run(["explore", target, "--states", "300"]) == 1
    assert "VIOLATED: vote_not_stored(" in capsys.readouterr().out


@pytest.mark.slow(quick=["made((n, n)) <= put(n)-True"])
@pytest.mark.parametrize(
    ("making", "is_proved"),
    [
        ("made((n, n)) <= put(n)", True),
        ("made({n}) <= put(n)", False),
        ("first = table(value=Any); first((1, {n})) <= put(n); made(a) <= first(a)", False),
    ],
)
def test_a_set_in_any_does_not_arrive_as_it_was_sent(making, is_proved, tmp_path: Path) -> None:
    node = f"""
        put = input(n=int)
        message = channel(to=Address, value=Any)
        made = scratch(value=Any)
        mine = table(value=Any, durable=True)
        {making}
        mine(a) <= made(a)
        message(here, a) <~ made(a)
    """
    claims = """
        mine = across(Node.mine)
        message = across(Node.message)
        unknown = invariant(node=Address)
        unknown(k) <= message(k, a) & notin(mine(k, a))
    """
    assert (words(subject(tmp_path, node, claims)) == {"unknown": "proved"}) == is_proved
