"""The part that a verdict trusts is the one that the documentation names, and it does not grow."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs/explanation/proofs.md").read_text()
ROWS = "".join(line.split("|")[1] for line in PAGE.splitlines() if line.startswith("| `"))
TRUSTED = {ROOT / "analysis" / name for name in re.findall(r"`(\w+/\w+\.py)`", ROWS)}


def test_the_page_names_every_file_of_the_prover():
    files = {*ROOT.glob("analysis/proofs/*.py"), *ROOT.glob("analysis/logic/*.py")}
    others = "__init__ search prover proof words watch failures integers models".split()
    assert {file.stem for file in files ^ TRUSTED} == {*others}


def test_the_trusted_part_takes_only_limits_and_hints_from_the_search():
    text = "".join(file.read_text() for file in TRUSTED)
    assert not re.search(r"import .*\b(prover|proof|words)\b|\.(prover|proof|words) import", text)
    assert {*re.findall(r"\bsearch\.(\w+)", text)} == {
        "DEPTH",
        "FACTS",
        "UNFOLDED",
        "HOPS",
        "bounds",
    }


def test_only_the_kernel_makes_theorems():
    making = (file for file in ROOT.glob("analysis/**/*.py") if "Theorem(" in file.read_text())
    assert [file.name for file in making] == ["kernel.py"]


def test_the_trusted_part_is_no_longer_than_the_page_says():
    most = int(re.search(r"at most ([\d,]+) lines", PAGE)[1].replace(",", ""))
    assert sum(len(file.read_text().splitlines()) for file in TRUSTED) <= most
