"""Printed programs and JSON read back to the same program."""

import itertools
from datetime import datetime
from pathlib import Path

import pytest

from bloomish import (
    ir,
    table,
)
from bloomish.analysis.check_pipeline import check
from bloomish.ir.text import rule_text
from bloomish.notation.printer import program_text
from bloomish.notation.program import Program, ProgramMeta
from bloomish.targets.program_loading import load
from tests.language import examples
from tests.readers.pydatalog_cases import CASES
from tests.readers.sql_oracle import SCHEMA

ROOT = Path(__file__).parent.parent.parent
NUMBERS = itertools.count()


def _shipped() -> list[ir.Program]:
    found = []
    folders = ("programs", "programs/log", "programs/protocols")
    for path in sorted(path for folder in folders for path in ROOT.glob(f"{folder}/*.py")):
        if path.stem != "__init__":
            parts = path.relative_to(ROOT).with_suffix("").parts
            module = __import__(".".join(("bloomish", *parts)), fromlist=["x"])
            found += [
                value.ir
                for value in vars(module).values()
                if isinstance(value, ProgramMeta) and value is not Program
            ]
    return found


PROGRAMS = [cls.ir for cls in examples.PROGRAMS] + _shipped()


@pytest.mark.slow(quick=8)
@pytest.mark.parametrize("program", PROGRAMS, ids=lambda program: program.name)
def test_a_printed_program_compiles_to_the_same(program: ir.Program, tmp_path: Path) -> None:
    text = program_text(program)
    file = tmp_path / f"printed_{next(NUMBERS)}.py"
    file.write_text(text)
    again = load(f"{file}:{program.name}").programs[0].program
    assert again == program
    assert program_text(again) == text


def content(program: ir.Program) -> tuple[object, ...]:
    """Return what a program says, whatever its notation."""
    functions = {decl.name: decl for decl in program.functions}
    rules = [rule_text(rule) for rule in program.rules]
    return program.name, program.collections, rules, program.facts, program.assumptions, functions


DEDALUS = [*(ROOT / "programs" / "dedalus").glob("*.ded"), *(ROOT / "tests").rglob("*.ded")]


def _others() -> dict[str, str]:
    """Return SQL and clauses of pyDatalog by names of files."""
    found = {f"{name}.dl": f"{text}\nprint({query})\n" for name, text, query in CASES}
    for path in (ROOT / "tests" / "readers" / "sql").glob("*.sql"):
        queries = [line for line in path.read_text().splitlines() if not line.startswith("--")]
        views = (f"CREATE VIEW v{number} AS {query}" for number, query in enumerate(queries))
        found[path.name] = "\n".join([SCHEMA, *views])
    return found


OTHERS = _others()


@pytest.mark.slow
@pytest.mark.sample(
    "replicated_log_quorum",
    "sum_of_parts",
    "two_phase_commit",
    "maximum_twice",
    "replicated_log",
    "bully_election",
)
@pytest.mark.parametrize("path", DEDALUS, ids=lambda path: path.stem)
def test_printed_dedalus_says_the_same(path: Path, tmp_path: Path) -> None:
    assert says_the_same(path, tmp_path).notation == "dedalus"


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("name", OTHERS)
def test_other_notations_are_printed_as_programs_that_say_the_same(
    name: str, tmp_path: Path
) -> None:
    (tmp_path / name).write_text(OTHERS[name])
    says_the_same(tmp_path / name, tmp_path)


def says_the_same(source: Path, folder: Path) -> ir.Program:
    """Print a program and load the text.  Both must say the same and get the same verdicts."""
    program = load(str(source)).programs[0].program
    printed = folder / f"printed_{next(NUMBERS)}.py"
    printed.write_text(program_text(program))
    again = load(str(printed)).programs[0].program
    assert content(again) == content(program)
    assert check(again).modes == check(program).modes
    return again


def test_a_printed_program_names_no_folder_of_this_python() -> None:
    class Dated(Program):
        seen = table(at=datetime)

    text = program_text(Dated.ir)
    assert "import datetime" in text and "sys.path" not in text
