"""Targets in all their forms, the commands that load them, and the cost of an import."""

import inspect
import os
import pickle
import subprocess
import sys
from annotationlib import Format
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name

import pytest

import bloomish
from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec

ROOT = Path(__file__).parent.parent.parent
EXAMPLES = "tests.language.examples"
PROGRAM = """
from bloomish import Cluster, Program, output, scratch, table, use, variables

x = variables("x")


class Base(Program):
    a = table(x=int)


class Used(Program):
    u = table(x=int)


class Leaf(Base):
    used = use(Used)
    o = output(x=int)
    o(x) <= Base.a(x) & used.u(x)
"""
DOUBLING = """
from bloomish import Program, function, input, output, variables

x = variables("x")


@function
def twice(n: int) -> int:
    return 2 * n


class Doubling(Program):
    given = input(n=int)
    doubled = output(n=int)
    doubled(twice(x)) <= given(x)
"""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def write(folder: Path, name: str, text: str) -> str:
    (folder / name).write_text(text)
    return name


def test_the_only_program_that_no_other_builds_on(folder: Path) -> None:
    loaded = load(write(folder, "leaf.py", PROGRAM))
    assert [made.program.name for made in loaded.programs] == ["Leaf"]
    assert loaded.cluster is None
    assert load("leaf.py:Base").programs[0].program.name == "Base"
    assert load("./leaf.py:Leaf").programs[0].program.span.line == 15


def test_a_cluster_wins(folder: Path) -> None:
    loaded = load(write(folder, "one.py", PROGRAM + "\nhall = Cluster(base=Base, leaf=Leaf * 2)\n"))
    assert loaded.cluster is not None
    assert loaded.cluster.deployment.name == "hall"
    assert [made.program.name for made in loaded.programs] == ["Base", "Leaf"]
    assert load("one.py:Leaf").cluster is None


def test_several_choices_are_listed(folder: Path) -> None:
    write(folder, "two.py", PROGRAM + "\nclass Other(Program):\n    a = table(x=int)\n")
    with pytest.raises(BloomishError, match="which one is meant.*program Leaf, the program Other"):
        load("two.py")
    with pytest.raises(BloomishError, match="there is no `Nope`; it has the program Base"):
        load("two.py:Nope")


def test_modules() -> None:
    assert load(f"{EXAMPLES}:Vote").programs[0].program.name == "Vote"
    loaded = load(EXAMPLES)
    assert loaded.cluster is not None and loaded.cluster.deployment.name == "kvs"


def test_files_may_import_their_neighbours(folder: Path) -> None:
    write(folder, "neighbour_of_it.py", PROGRAM)
    text = "from neighbour_of_it import Leaf\n\n\nclass Mine(Leaf):\n    pass\n"
    assert load(write(folder, "importer.py", text)).programs[0].program.name == "Mine"


def test_relative_imports_within_a_package(folder: Path) -> None:
    package = folder / "a_package_of_programs"
    package.mkdir()
    write(package, "__init__.py", "")
    write(package, "base.py", PROGRAM)
    write(package, "mine.py", "from .base import Leaf\n\n\nclass Mine(Leaf):\n    pass\n")
    assert load("a_package_of_programs/mine.py").programs[0].program.name == "Mine"


def test_a_program_finds_its_file_in_another_working_folder(folder, monkeypatch):
    text = PROGRAM + "\nhall = Cluster(base=Base, leaf=Leaf * 2)\n"
    loaded = load(write(folder, "moving.py", text))
    monkeypatch.chdir(folder.parent)
    assert sys.modules["moving"].__file__ == str(folder / "moving.py")
    assert loaded.programs[0].program.span.file == "moving.py"


def test_a_changed_file_is_read_anew(folder: Path) -> None:
    write(folder, "changing.py", PROGRAM)
    load("changing.py")
    write(folder, "changing.py", PROGRAM.replace("o(x) <= Base.a(x)", "o(x) <= Base.a(x + 1)"))
    rule = load("changing.py").programs[0].program.rules[-1]
    assert "x + 1" in rule.span.text


def test_a_file_may_have_the_name_of_a_module(folder: Path) -> None:
    import json

    write(folder, "json.py", PROGRAM)
    assert load("json.py").programs[0].program.name == "Leaf"
    assert sys.modules["json"] is json


@pytest.mark.parametrize(
    ("target", "said"),
    [
        ("missing.py", "there is no such file"),
        ("missing.py:Name", "there is no such file"),
        ("no_such_package.module", "there is no such module"),
        ("what is this", "this cannot be the name of a module"),
        ("folder", "is a folder; name a file in it, such as folder/inside.py"),
        ("empty.py", "no Program class and no Cluster in it"),
        ("notes.txt", "not a program file"),
        ("latin.py", "not UTF-8"),
        ("exits.py", "ends the process while it is loaded"),
        ("file.py:not-a-name", "is not a target"),
        ("prog.ded:Name", "takes no `:Name`"),
    ],
)
def test_wrong_targets(folder: Path, target: str, said: str) -> None:
    (folder / "folder").mkdir()
    write(folder / "folder", "inside.py", PROGRAM)
    write(folder, "empty.py", "x = 1\n")
    write(folder, "notes.txt", "hello\n")
    write(folder, "exits.py", "raise SystemExit(3)\n")
    write(folder, "prog.ded", "")
    (folder / "latin.py").write_bytes(b"# caf\x81\n")
    with pytest.raises(BloomishError, match=said):
        load(target)
    assert run(["show", target]) == 2


def test_show(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write(folder, "leaf.py", PROGRAM)
    assert run(["show", "leaf.py"]) == 0
    text = capsys.readouterr().out
    assert "o(x) <= Base.a(x) & used.u(x)" in text or "o(x) <= a(x) & used.u(x)" in text
    assert run(["show", "leaf.py", "--format", "json"]) == 0
    assert from_json(capsys.readouterr().out).name == "Leaf"


def test_what_show_prints_of_a_file_can_be_put_anywhere(folder: Path, tmp_path: Path) -> None:
    write(folder, "doubling.py", DOUBLING)

    def shown(target: Path) -> str:
        command = [sys.executable, "-m", "bloomish", "show", str(target)]
        environment = os.environ | {"PYTHONPATH": str(ROOT)}
        return subprocess.run(
            command, cwd=tmp_path, env=environment, check=True, capture_output=True, text=True
        ).stdout

    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    printed = shown(folder / "doubling.py")
    assert "from doubling import twice" in printed
    (elsewhere / "printed.py").write_text(printed)
    assert shown(elsewhere / "printed.py") == printed


def test_wrong_use_of_the_command_is_status_2(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["show"]) == 2
    assert run(["show", "a.py", "--colour", "red"]) == 2
    assert run(["show", "a.py", "--format", "poem"]) == 2
    assert run(["shew", "a.py"]) == 2
    errors = capsys.readouterr().err
    assert "Missing argument 'TARGET'" in errors and "No such command 'shew'" in errors


def test_help_and_version(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["--help"]) == 0
    assert run(["show", "--help"]) == 0
    assert "Examples:" in capsys.readouterr().out
    assert run(["--version"]) == 0
    assert capsys.readouterr().out.startswith("bloomish 0.")


def imported_by(code: str) -> set[str]:
    """Return the modules that a fresh Python loads for some code."""
    listed = f"import sys; before = set(sys.modules); {code}; print(*set(sys.modules) - before)"
    done = subprocess.run(
        [sys.executable, "-c", listed], cwd=ROOT, capture_output=True, text=True, check=True
    )
    return set(done.stdout.split())


@pytest.mark.slow
def test_the_import_is_light() -> None:
    """Counting modules does not depend on how busy the machine is, unlike measuring time."""
    ours = {name for name in imported_by("import bloomish") if name.startswith("bloomish")}
    assert ours == {"bloomish", "bloomish.version"}
    heavy = {"click", "rich", "networkx", "sqlglot", "msgpack", "pyDatalog", "asyncio", "numpy"}
    assert not heavy & imported_by("from bloomish import Program, sql")


@pytest.mark.slow
def test_the_star_imports_no_analysis_no_protocol_and_no_node() -> None:
    folders = ("analysis", "programs", "runtime.simulation", "runtime.store", "runtime.node.step")
    heavy = ("z3", "networkx", "starlette", *(f"bloomish.{folder}" for folder in folders))
    imported = imported_by("from bloomish import *")
    assert "bloomish.runtime.client.client" in imported
    assert not [module for module in imported if module.startswith(heavy)]


def test_the_star_gives_the_real_classes_and_functions() -> None:
    names = {}
    exec("from bloomish import *", names)
    for name in set(bloomish.__all__) - bloomish.LANGUAGE - {"__version__"}:
        given = names[name]
        assert inspect.isclass(given) or inspect.isfunction(given), name
        assert given.__doc__ and pickle.loads(pickle.dumps(given)) is given, name

    class Launch(names["launch"]):
        pass

    assert isinstance(Launch("bloomish.programs.kvs"), bloomish.launch)
    assert isinstance(names["join"]("cluster.toml", name="replica-0"), bloomish.join)


@pytest.mark.parametrize(
    "implementation",
    [
        "bloomish.runtime.simulation.explore.check_with_counterexamples:check",
        "bloomish.analysis.coordinate:coordinate",
    ],
)
def test_an_entry_point_passes_on_each_parameter(implementation, monkeypatch) -> None:
    name = implementation.partition(":")[2]
    signature = inspect.signature(getattr(bloomish, name), annotation_format=Format.STRING)
    assert signature == inspect.signature(
        resolve_name(implementation), annotation_format=Format.STRING
    )
    monkeypatch.setattr(import_module(implementation.partition(":")[0]), name, lambda *given: given)
    assert getattr(bloomish, name)(*signature.parameters) == tuple(signature.parameters)


def test_every_public_name_is_there() -> None:
    assert not [name for name in bloomish.__all__ if not hasattr(bloomish, name)]
    assert bloomish.LANGUAGE - set(bloomish.__all__) == {"Json", "every_call", "unique"}


def test_python_dash_m_is_the_command(folder: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "bloomish", "show", str(folder / "none.py")],
        cwd=ROOT,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 2
    assert "there is no such file" in done.stderr and "Traceback" not in done.stderr


def test_a_spec_is_printed_as_a_command_line_has_it() -> None:
    assert str(TargetSpec("a.py:B")) == "a.py:B"
    spec = TargetSpec("a.py:B", coordinate=True, mechanism="paxos", shards=2)
    assert str(spec) == "a.py:B --coordinate --with paxos --shards 2"
    with pytest.raises(BloomishError, match="coordination is switched off"):
        TargetSpec("a.py:B", mechanism="paxos")
