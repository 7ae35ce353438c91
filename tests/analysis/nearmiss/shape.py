"""Shapes: the rules of a program with slots, each with safe and dangerous fillings."""

import random
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from string import Template
from typing import Any

import bloomish
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled

VARIABLES = "a b i k m n s t to v w who x y z"
NAMES: dict[str, Any] = {
    **{name: getattr(bloomish, name) for name in (*bloomish.__all__, "_")},
    **dict(zip(VARIABLES.split(), bloomish.variables(VARIABLES), strict=True)),
}
Filling = str | tuple[str, ...]


@dataclass(frozen=True)
class Shape:
    """The body of a program class with slots such as `$guard`, and the fillings of each slot.

    A filling may be empty or have several lines. Slots that must fit together share an entry:
    `{"type value": [("int", "x"), ("SetUnion(int)", "{x}")]}` fills `$type` and `$value`.
    `module` is the text of other program classes, which the rules may use. `roles` makes the result
    a cluster: for example, `"near=Near, other=Other * 2"`. Then the class extends `Wire`.
    """

    rules: str
    slots: Mapping[str, Sequence[Filling]]
    module: str = ""
    roles: str = ""

    def text(self, chance: random.Random) -> str:
        """Return the program with one filling for each slot."""
        chosen: dict[str, str] = {}
        for names, fillings in self.slots.items():
            filling = chance.choice(fillings)
            parts = (filling,) if isinstance(filling, str) else filling
            chosen |= dict(zip(names.split(), parts, strict=True))
        body = textwrap.dedent(self.rules).strip()
        while "$" in body:  # a filling may have slots, too
            body = Template(body).substitute(chosen)
        lines = [line for line in body.splitlines() if line.strip()]
        near = (
            f"class Near({'Wire' if self.roles else 'Program'}):\n"
            + textwrap.indent("\n".join(lines), "    ")
            + "\n"
        )
        cluster = f"cluster = Cluster({self.roles})\n" if self.roles else ""
        return textwrap.dedent(self.module) + near + cluster


def compiled(text: str) -> Compiled | CompiledCluster:
    """Return the program or cluster of a text; a ProgramError says that it is not well formed."""
    names = {**NAMES, "__name__": "near"}
    exec(text, names)
    if "cluster" in names:
        cluster: CompiledCluster = names["cluster"].compile()
        return cluster
    return bloomish.compile(names["Near"])
