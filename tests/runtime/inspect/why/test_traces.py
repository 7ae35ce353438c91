"""`why` and `why-not` in traces: across ticks, messages, restarts and logs, and in the page."""

import json
import shlex
from pathlib import Path
from typing import Any

import pytest

from bloomish import simulate
from bloomish.cli.main import run
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from tests.runtime.trace.test_trace_page import PROGRAMS, column, opened

LOCK = str(PROGRAMS / "first_come_lock.py")
NOTES = """
from bloomish import *

key, server, at = variables("key server at")

class Wire(Program):
    put = channel(to=Address, key=str)

class Server(Wire):
    kept = table(key=str, at=float, durable=True)
    cached = table(key=str)
    kept(key, now()) <+ Wire.put(_, key)
    cached(key) <+ Wire.put(_, key)
    kept("a", at) <- Wire.put(_, "z") & kept("a", at)
    never = eventually(key=str)
    never(key) <= kept(key, _) & (key == "nothing")

class Client(Wire):
    servers = roster("server")
    note = input(key=str)
    Wire.put(server, key) <~ note(key) & servers(server)

cluster = Cluster(server=Server, client=Client)
"""


class Asker:
    def __init__(self, capsys: pytest.CaptureFixture[str], trace: Path) -> None:
        self._capsys, self.trace = capsys, str(trace)

    def __call__(self, *arguments: str, status: int = 0) -> str:
        assert run([*arguments, "--trace", self.trace]) == status
        printed = self._capsys.readouterr()
        return printed.err if status == 2 else printed.out


@pytest.fixture
def ask(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> Asker:
    return Asker(capsys, tmp_path / "run.jsonl")


def notes(ask: Asker, folder: Path, schedule: str) -> str:
    (folder / "notes.py").write_text(NOTES)
    (folder / "notes.csv").write_text("key\na\n</script><b>'\nz\n")
    feed = f"client-0:note={folder / 'notes.csv'}"
    options = ("--seed", "1", "--feed", feed, "--schedule", schedule)
    return ask("sim", "--no-coordinate", str(folder / "notes.py"), *options, status=1)


@pytest.mark.slow
def test_sim_explains_a_violation_back_to_the_inputs(ask: Asker) -> None:
    printed = ask("sim", "--no-coordinate", LOCK, status=1).partition("\nwhy:\n")[2]
    assert printed.startswith("  shared(") and printed.count("[inserted by a client") == 2
    assert "first_come_lock.py:49: Lock.granted(client, name, turn) <~" in printed
    assert ask("why", "shared").splitlines() == [line[2:] for line in printed.splitlines()[:-2]]
    assert json.loads(ask("sim", "--no-coordinate", LOCK, "--format", "json", status=1))[
        "derivation"
    ]


def test_a_row_is_followed_through_a_restart(ask: Asker, tmp_path: Path) -> None:
    printed = notes(ask, tmp_path, "restart server-0 3.0-4.0; skew server-0 +2")
    assert 'kept("nothing", _)  [FAILS' in printed or '== "nothing"  [FAILS]' in printed
    assert 'note("z")  [inserted by a client' in ask("why", 'kept("z", _)')
    assert "lost in the restart before server-0, tick 1 after start 2" in ask(
        "why-not", 'cached("z")'
    )
    deleted = ask("why-not", 'kept("a", _)')
    assert "gone since server-0" in deleted and 'note("z")  [inserted' in deleted
    assert 'note("a")' in ask("why", 'kept("a", _)')
    assert "FAILS" in ask("why", 'kept("z", _)', "--node", "server-0", "--tick", "2", status=1)


def test_a_lost_message_is_named(ask: Asker, tmp_path: Path) -> None:
    notes(ask, tmp_path, "drop client-0>server-0#1")
    assert "sent as client-0>server-0#1, but never arrived" in ask("why-not", 'cached("a")')
    assert "no client has inserted it" in ask("why-not", 'cached("q")')
    assert "it has: " in ask("why", "cached", "--node", "nobody", status=2)
    assert "no tick 99" in ask("why", "cached", "--tick", "99", status=2)
    assert "did you mean cached?" in ask("why", "cachd", status=2)
    (tmp_path / "notes.py").rename(tmp_path / "moved.py")
    assert "--program TARGET" in ask("why", "cached", status=2)
    assert 'note("z")' in ask("why", 'cached("z")', "--program", str(tmp_path / "moved.py"))


@pytest.mark.slow
def test_an_inserted_log_is_one_step(ask: Asker) -> None:
    lock = "bloomish.programs.first_come_lock"  # other tests have coordinated it under this name
    ask("sim", lock, "--coordinate", "--seed", "1", "--faults", "none", "--for", "600")
    printed = ask("why", "holds(_, 1)")
    assert "[from the protocol order]" in printed and "[inserted by a client" in printed
    assert "order.log" not in printed


@pytest.mark.slow
def test_a_simulated_run_is_that_of_sim(ask: Asker, capsys: pytest.CaptureFixture[str]) -> None:
    ask("sim", "--no-coordinate", LOCK, "--seed", "1")
    assert run(["why", "users", "--sim", LOCK, "--seed", "1"]) == 0
    assert capsys.readouterr().out == ask("why", "users") != ""
    assert "name one place" in ask("why", "users", "--sim", LOCK, status=2)


@simulate(LOCK, coordinate=False, seeds=1, faults="none")
def test_a_test_can_ask(run: SimulatedRun) -> None:
    run.insert("client-0", "want", ("door",))
    run.quiet()
    assert 'nearest: lock("door", "client-0", 1, True)' in run.why("replica-0", 'lock(name="dor")')


@pytest.mark.slow
def test_a_click_shows_a_derivation(browser: Any, ask: Asker, tmp_path: Path) -> None:
    ask("sim", "--no-coordinate", LOCK, status=1)
    assert run(["trace", ask.trace, "--program", LOCK]) == 0
    opened(browser, tmp_path / "run.html")
    browser.find_element("css selector", "#finding span").click()
    shown = browser.find_element("id", "why").text
    assert "shared(" in shown and shown.count("inserted by a client") == 2
    column(browser, "replica-0").find_element("css selector", ".table li").click()
    assert "first_come_lock.py:44: lock(" in browser.find_element("id", "why").text


@pytest.mark.slow
def test_a_page_without_derivations_shows_the_command(
    browser: Any, ask: Asker, tmp_path: Path
) -> None:
    notes(ask, tmp_path, "skew server-0 +2")
    for options in (("--program", str(tmp_path / "notes.py")), ()):
        assert run(["trace", ask.trace, *options]) == 0
        opened(browser, tmp_path / "run.html", "#at=9")
        column(browser, "server-0").find_element("css selector", ".table li").click()
        shown = browser.find_element("id", "why").text
        if not options:
            shown = ask(*shlex.split(shown.splitlines()[-1])[1:])
        assert """note("</script><b>'")  [inserted by a client""" in shown


@pytest.mark.slow
@pytest.mark.parametrize("name", ["theirs.py", "bloomish.programs.theirs.py"])
def test_drawing_a_trace_runs_no_code_that_it_names(name, ask, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path(name).write_text("open('ran', 'w')")
    ask("sim", "--no-coordinate", LOCK, status=1)
    first, _, rest = Path(ask.trace).read_text().partition("\n")
    assert LOCK in first
    Path(ask.trace).write_text(f"{first.replace(LOCK, name)}\n{rest}")
    assert run(["trace", ask.trace]) == 0
    assert not Path("ran").exists()
