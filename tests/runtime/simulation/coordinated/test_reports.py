"""What `sim --coordinate` and `run.go` say about a run."""

import pytest
from click.testing import CliRunner

from bloomish import simulate
from bloomish.cli.sim import sim

LEASES = """\
from bloomish import *
until, url = variables("until url")

class Leases(Program):
    take = input(url=str)
    leases = table(url=Key(str), until=float, durable=True)
    sweep = periodic(0.5)
    back = channel(to=Address, url=str)
    odd = output(url=str)
    back(here, url) <~ take(url)
    leases(url, now() + 3.0) <+ back(_, url) & notin(leases(url, _))
    leases(url) <- sweep(_) & leases(url, until) & (until < now())
    odd(url) <= back(_, url) & leases(url, until) & (until < 0)
"""
COUNTING = """\
    counts = table(url=Key(str), number=int, durable=True)
    counts(url, 0) <+- back(_, url)
    counts(url, until + 1) <+- sweep(_) & counts(url, until)
"""


def report_of(source, folder):
    path = folder / f"{folder.name}.py"
    path.write_text(source)
    arguments = [str(path), "--coordinate", "--seeds", "1"]
    done = CliRunner().invoke(sim, arguments, standalone_mode=False)
    assert done.return_value == 0, done.output
    return done.output.replace(folder.name, "leases")


@pytest.mark.slow
def test_a_timer_in_a_queue_is_no_unrest_and_an_idle_rule_has_its_line(tmp_path):
    text = report_of(LEASES, tmp_path)
    assert "after the last tick" not in text
    assert "1 rule never fired" in text and "leases.py:13: odd" in text


@pytest.mark.slow
def test_only_the_users_rules_are_blamed_for_unrest(tmp_path):
    lines = report_of(LEASES + COUNTING, tmp_path).splitlines()
    blamed = [line for line in lines if "kept busy by" in line]
    assert all("leases.py:" in line for line in blamed)
    assert any("leases.py:16: counts(url, until + 1)" in line for line in blamed)


def test_go_lets_all_its_time_pass_however_many_ticks_that_takes(tmp_path):
    path = tmp_path / "counting.py"
    path.write_text(LEASES + COUNTING)

    @simulate(str(path), coordinate=False, seeds=1, faults="none", ticks=10)
    def test(run):
        (node,) = run.nodes
        start = run.now
        run.insert(node, "take", ("a",))
        run.go(20.2)
        assert (run.now - start).total_seconds() == pytest.approx(20.2)
        assert run.rows(node, "counts") == [("a", 40)]

    test()
