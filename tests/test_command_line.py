"""The exit statuses of every command, and the summaries of `bloomish --help`."""

import json
import os
import shlex
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import click
import pytest

from bloomish.cli.main import (
    COMMANDS,
    INPUT_OUTPUT_ERROR,
    INTERNAL_ERROR,
    LISTED,
    REPAIRS,
    TRACEBACK,
    bloomish,
    run,
)
from bloomish.cli.options import replay_command_line
from tests.command_line_page import commands

QUORUM = "bloomish.programs.quorum"


def test_an_unexpected_exception_has_a_status_of_its_own(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv(TRACEBACK, raising=False)
    monkeypatch.setattr("bloomish.cli.show.load", lambda target: {}[target])
    assert run(["show", QUORUM]) == INTERNAL_ERROR
    message = capsys.readouterr().err
    assert "a bug in bloomish: KeyError" in message and "Traceback" not in message
    monkeypatch.setenv(TRACEBACK, "1")
    assert run(["show", QUORUM]) == INTERNAL_ERROR
    assert "Traceback" in capsys.readouterr().err


@pytest.mark.parametrize("unbuffered", ["", "1"])
def test_a_full_disk_is_no_bug(unbuffered: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONUNBUFFERED", unbuffered)
    with open("/dev/full", "w") as full:
        command = [sys.executable, "-m", "bloomish", "show", QUORUM]
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True)
    assert done.returncode == INPUT_OUTPUT_ERROR
    assert "No space left on device" in done.stderr and "bug" not in done.stderr


@pytest.mark.slow
def test_a_reader_that_stops_reading_is_no_error() -> None:
    command = f"{sys.executable} -m bloomish show bloomish.programs.multipaxos; echo $? >&2"
    done = subprocess.run(f"({command}) | true", shell=True, capture_output=True, text=True)
    assert done.stderr.split() == ["141"]


@pytest.mark.parametrize(
    "options",
    ["check", "show", "sim", "explore", "run", "coordinate", "ldfi --nodes a --eot 2"],
)
def test_every_command_refuses_a_contradiction(
    options: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "liar.ded"
    path.write_text('p(X) :- q(X), notin r(X);\nr(X) :- p(X);\nq("a")@1;\n')
    assert run([*options.split(), str(path)]) == 2
    assert "`p` depends on its own negation within one tick" in capsys.readouterr().err


def test_the_list_of_commands_imports_none_of_them(capsys: pytest.CaptureFixture[str]) -> None:
    code = (
        "import sys; from bloomish.cli.main import run; run(['--help']); "
        "print([name for name in sys.modules if name.startswith('bloomish.cli.')])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert done.stdout.splitlines()[-1] == "['bloomish.cli.advice', 'bloomish.cli.main']"
    for name, summary in LISTED.items():
        assert f"  {name} " in done.stdout and summary.split()[0] in done.stdout
    headings = [line for line in done.stdout.splitlines() if line.endswith(":") and line[0] != " "]
    assert headings == ["Options:", "Write:", "Check:", "Run:", "Operate:", "Test:"]


@pytest.mark.parametrize(
    "words",
    [
        ["sim", QUORUM],
        ["sim", "a b.ded", "--nodes", "a,b", "--feed", "x=1", "--feed", "y=2", "--schedule", ""],
        ["ldfi", "a.ded", "b.ded", "--eot", "6", "--nodes", "a,b,c", "--exhaustive"],
        ["ldfi", QUORUM, "--eot", "6", "--coordinate", "--with", "2pc"],
    ],
)
def test_a_command_is_printed_as_it_was_given(words: list[str]) -> None:
    parent = click.Context(bloomish, info_name="bloomish")
    command = bloomish.get_command(parent, words[0])
    assert command is not None
    with command.make_context(words[0], words[1:], parent).scope():
        printed = shlex.split(replay_command_line())
    assert printed[:2] == ["bloomish", words[0]]
    assert sorted(printed[1:]) == sorted(words)


@pytest.mark.parametrize(
    ("words", "meant"),
    [("statsu", "status"), ("skp", "admin skip"), ("admin giveup", "admin give-up")],
)
def test_a_mistyped_command_gets_a_suggestion(words, meant, capsys):
    assert run(words.split()) == 2
    assert f"help: did you mean `bloomish {meant}`?" in capsys.readouterr().err


def test_completion_imports_no_command():
    code = (
        "import atexit, sys; from bloomish.cli.main import main; "
        "atexit.register(lambda: print('bloomish.runtime' in sys.modules)); main()"
    )
    for words, offered in (("re", "repl restore rejected"), ("admin re", "reset-time repair")):
        shell = {"_BLOOMISH_COMPLETE": "bash_complete", "COMP_WORDS": f"bloomish {words}"}
        shell["COMP_CWORD"] = str(len(words.split()))
        done = subprocess.run(
            [sys.executable, "-c", code], env=os.environ | shell, capture_output=True, text=True
        )
        assert done.stdout.replace("plain,", "").split() == [*offered.split(), "False"]


@pytest.mark.slow
def test_a_node_imports_no_planner():
    code = "import sys, bloomish.cli.node; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    costly = ("bloomish.analysis.coordinate", "bloomish.analysis.streams.time_order_queue", "z3")
    assert "bloomish.runtime.node.startup" in loaded and {*loaded}.isdisjoint(costly)


def test_each_command_that_reports_has_json():
    def has_json(name):
        options = commands()[name].params
        return any("json" in one.type.choices for one in options if "--format" in one.opts)

    assert [name for name in COMMANDS if not has_json(name)] == [
        "book", "client", "lsp", "node", "repl", "serve",
    ]  # fmt: skip


def test_new_lists_its_files_as_json(tmp_path, capsys):
    assert run(["new", str(tmp_path / "shop"), "--format", "json"]) == 0
    assert all(
        Path(json.loads(line)["file"]).exists() for line in capsys.readouterr().out.splitlines()
    )


@pytest.mark.slow
def test_a_plan_has_verdicts_on_the_tables_of_its_log(capsys):
    run(
        [
            "coordinate",
            "bloomish.programs.cart:destructive",
            "--with=paxos",
            "--plan",
            "--format=json",
        ]
    )
    assert json.loads(capsys.readouterr().out)["after"]["replica.order.log.vote"] == "protocol"


@pytest.mark.parametrize(
    ("words", "is_terminal", "answer", "runs"),
    [
        ("admin repair --from a-0", True, True, ["dry", "real"]),
        ("admin repair --from a-0", True, False, ["dry"]),
        ("admin repair --from a-0 --yes", True, None, ["real"]),
        ("admin repair --from a-0 --dry-run", True, None, ["dry"]),
        ("admin repair --from a-0", False, None, ["real"]),
        ("admin commits dismiss --all", True, False, ["dry"]),
        ("admin commits list", True, None, ["real"]),
        ("restore . --group s1 --accept-torn", True, False, ["dry"]),
        ("restore . --group s1", True, None, ["real"]),
    ],
)
def test_a_repair_asks_before_it_destroys_data(words, is_terminal, answer, runs, monkeypatch):
    made = []

    def repair(dry_run, **options):
        made.append("dry" if dry_run else "real")
        return 0

    name = words.removeprefix("admin ").split()[0]
    monkeypatch.setattr(getattr(import_module(f"bloomish.cli.{name}"), name), "callback", repair)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: is_terminal, raising=False)
    monkeypatch.setattr(click, "confirm", lambda *arguments, **options: answer)
    status = run([*words.split(), "--cluster", __file__])
    assert (made, status) == (runs, int(answer is False))


@pytest.mark.parametrize("name", REPAIRS)
def test_a_repair_runs_only_under_admin(name, capsys):
    assert run([name, "--help"]) == 2
    assert f"did you mean `bloomish admin {name}`?" in capsys.readouterr().err
    assert run(["admin", name, "--help"]) == 0
