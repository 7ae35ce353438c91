"""Every code has its topic in docs/reference/errors.md, and a case with its exact message.

`python -m tests.error_pages` writes the messages into the pages anew; read the difference
before you commit it.
"""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.error_pages import FURTHER, INDEX, Case, cases, message_of
from tests.pages import ROOT

CASES = [case for page in (INDEX, *FURTHER) for case in cases(page)]
SOURCES = [
    path
    for folder in ("notation", "checks", "targets", "readers/sql")
    for path in sorted((ROOT / "bloomish" / folder).glob("*.py"))
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.code}-{case.block.line}")
def test_message(case: Case, tmp_path: Path) -> None:
    assert message_of(case, tmp_path) == case.message


def test_every_diagnostic_has_a_case_and_a_topic() -> None:
    raised = {
        code for path in SOURCES for code in re.findall(r'"([A-Z]{3}\d\d)"', path.read_text())
    }
    assert {case.code for case in CASES} == raised
    topics = re.findall(r"`([A-Z]{3})`(?=.* \| \[)", INDEX.read_text())
    assert sorted(topics) == sorted({code[:3] for code in raised})


@pytest.mark.parametrize("page", FURTHER, ids=lambda page: page.stem)
def test_a_page_has_codes_of_its_own_in_order(page: Path) -> None:
    codes = [case.code for case in cases(page)]
    assert codes and codes == sorted(codes)
    assert len({code[:3] for code in codes}) == 1


HELPS = Path(__file__).with_name("helps.txt")
CODE = re.compile(r"\w[(=]| (=|[<>=!*][-+~=]*) [\w(\[]")
"""What tells code from a name or an operator."""
ANY_NAME = "head|body|literal|first|condition|collection|a|b|n|Name|MyProgram|Other|A"
"""What stands for a name of the reader's program."""


def test_the_code_in_each_help_loads() -> None:
    source, namespace = HELPS.read_text(), {"__name__": __name__}
    exec(compile(source, HELPS, "exec"), namespace)
    classes = [one for one in namespace.values() if getattr(one, "__module__", "") == __name__]
    assert [one.ir for one in classes if hasattr(one, "ir")]

    helps = (line for case in CASES for line in re.findall("help: .*", case.message))
    shown = {one for line in helps for one in re.findall("`(.+?)`", line) if CODE.search(one)}
    patterns = {
        one: re.sub(rf"\\\.\\\.\\\.|\b({ANY_NAME})\b", ".*", re.escape(one)) for one in shown
    }
    assert len(shown) > 100
    missing = "\n".join(one for one in sorted(shown) if not re.search(patterns[one], source))
    assert not missing, f"add this code to {HELPS.name}:\n{missing}"


def without_code(path: Path) -> Iterator[str]:
    """Yield the places that raise a ProgramError without a code."""
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "ProgramError":
            if not any(keyword.arg == "code" for keyword in node.keywords):
                yield f"{path.relative_to(ROOT)}:{node.lineno}"


def test_every_diagnostic_has_a_code() -> None:
    files = [path for path in SOURCES if "readers" not in path.parts]
    assert not [place for path in files for place in without_code(path)]
