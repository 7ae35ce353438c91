"""Small clusters with claims, written as text, and what the prover says about them."""

import textwrap
from itertools import count
from pathlib import Path

from bloomish.runtime.simulation.claims.prover_replay import claims_prover
from bloomish.targets.program_loading import load

PROGRAMS = Path(__file__).parents[3] / "programs"
_numbers = count()


def saved(folder: Path, text: str) -> str:
    path = folder / f"subject_{next(_numbers)}.py"
    path.write_text(text)
    return str(path)


def subject(folder: Path, node: str, claims: str, before: str = "") -> str:
    """Save a cluster of one role, given the bodies of its program and of its claims."""
    parts = [
        'from bloomish import *\na, b, k, m, n, s = variables("a b k m n s")',
        textwrap.dedent(before),
        "class Node(Program):",
        textwrap.indent(textwrap.dedent(node), "    "),
        "class Safety(Claims):",
        textwrap.indent(textwrap.dedent(claims), "    "),
        "cluster = Cluster(node=Node * 2).claiming(Safety)\n",
    ]
    return saved(folder, "\n".join(parts))


def changed(folder: Path, program: str, changes) -> str:
    """Save a shipped program in which some texts are replaced."""
    text = (PROGRAMS / f"{program}.py").read_text()
    if program.endswith("/system"):  # its claims stand beside it
        claims = (PROGRAMS / f"{program}.py").with_name("proof.py").read_text()
        lines = [line for line in claims.splitlines() if "bloomish.programs" not in line]
        text += "\n".join(lines).replace("system.cluster", "cluster")
    for right, wrong in changes:
        assert right in text, right
        text = text.replace(right, wrong)
    return saved(folder, text)


def words(target: str, seed: int = 0) -> dict[str, str]:
    return {one.invariant: one.word for one in claims_prover(load(target), seed).prove().answers}
