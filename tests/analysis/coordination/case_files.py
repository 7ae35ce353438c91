"""Reads the files in `cases/`: small clusters, and what must be true of their coordination.

A paragraph has a title, the rules of each role, and lines of the form `question: answer`:

    The last write wins
      server * 2:
        value(k, v) <+- a(_, k, v)
      client:
        a(x, k, v) <~ put(k, v) & servers(x)
    plan: consensus for a
    if value(k, v) <+- => seen(k, v) <=
    plan: nothing

`if old => new` begins a case with one change of the first program, and `and old => new` changes
more. `+ rule` adds a rule to the first role, and `- text` leaves a text out. `with` gives options
for `coordinate`; those of the first case hold for the whole paragraph.

A role gets the declarations of `COLLECTIONS` that it uses and does not have. `servers` is the
roster of the role `server`. The heading `wire:` is for other channels.

The cases are about inserted logs, so they state "copies" wherever that question arises.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bloomish import Cluster
from tests.analysis.nearmiss.shape import NAMES

CHANNELS = dict.fromkeys(("a", "b", "c", "answer"), "channel(to=Address, k=int, v=int)")
CHANNELS |= dict.fromkeys(("d", "e"), "channel(to=Address, k=int, v=int, fifo=True)")
COLLECTIONS = {
    **dict.fromkeys(("put", "drop", "ask"), "input(k=int, v=int)"),
    "move": "input(x=Address, y=Address, k=int, v=int)",
    "beat": "periodic(1.0)",
    "fixed": "const(k=int, v=int); fixed <= [(1, 1), (2, 2)]",
    **dict.fromkeys(("value", "other"), "table(k=Key(int), v=int, durable=True)"),
    **dict.fromkeys(("seen", "noted", "gone"), "table(k=int, v=int, durable=True)"),
    **dict.fromkeys(("view", "second"), "scratch(k=int, v=int)"),
    "done": "output(k=int, v=int)",
    **dict.fromkeys(("total", "result"), "output(k=int, v=int, final=True)"),
}


@dataclass
class Case:
    """The text of a cluster, the options for its coordination, and questions with their answers."""

    title: str
    text: str
    options: dict[str, Any]
    lines: list[tuple[str, str]] = field(default_factory=list)

    def change(self, line: str) -> None:
        """Apply what follows `if` or `and`."""
        if line.startswith("+ "):
            heading = re.search(r"^  (?!wire)\w.*:\n", self.text, re.MULTILINE)
            assert heading
            end = heading.end() + len(re.split(r"(?m)^  \w", self.text[heading.end() :])[0])
            self.text = f"{self.text[:end]}    {line[2:]}\n{self.text[end:]}"
        else:
            old, new = (line[2:], "") if line.startswith("- ") else line.split(" => ")
            assert self.text.count(old) == 1, f"{self.title}: {line}"
            self.text = self.text.replace(old, new)

    def cluster(self) -> Cluster:
        """Return the roles as a cluster."""
        return Cluster(**{role: program * size for role, (program, size) in self.roles().items()})

    def roles(self) -> dict[str, tuple[Any, int]]:
        """Return the class and the size of each role."""
        parts = re.split(r"(?m)^  (\w+)(?: \* (\d))?:\n", self.text)[1:]
        bodies = dict(zip(parts[::3], parts[2::3], strict=True))
        sizes = dict(zip(parts[::3], parts[1::3], strict=True))
        names = dict(NAMES)
        wire = bodies.pop("wire", "")
        wire += _declarations(CHANNELS, self.text)
        exec(f"class Wire(Program):\n{wire}    pass", names)
        names |= {name: getattr(names["Wire"], name) for name in re.findall(r"(\w+) = ", wire)}
        known = COLLECTIONS | {f"{role}s": f"roster({role!r})" for role in bodies}
        for role, body in bodies.items():
            exec(f"class {role.title()}(Wire):\n{_declarations(known, body)}{body}", names)
        return {role: (names[role.title()], int(sizes[role] or 1)) for role in bodies}


def _declarations(known: dict[str, str], text: str) -> str:
    used = set(re.findall(r"(?<![.\w])(\w+)(?:\(| <= \[)", text))
    missing = used - set(re.findall(r"(\w+) = ", text))
    return "".join(f"    {name} = {known[name]}\n" for name in known if name in missing)


def cases() -> Iterator[Case]:
    """Yield the cases of all files."""
    for file in sorted(Path(__file__).with_name("cases").glob("*.txt")):
        for paragraph in file.read_text().split("\n\n")[1:]:
            yield from _cases_of(*f"{file.stem}: {paragraph}".splitlines())


def _cases_of(title: str, *lines: str) -> list[Case]:
    first = Case(title, "".join(f"{line}\n" for line in lines if line.startswith(" ")), {})
    found = [first]
    for line in lines:
        word, _, rest = line.partition(" ")
        if word == "if":
            found.append(Case(f"{title}, {len(found) + 1}", first.text, dict(first.options)))
        if word in ("if", "and"):
            found[-1].change(rest)
        elif word == "with":
            found[-1].options |= eval(f"dict({rest})")
        elif word not in ("", "#"):
            question, answer = line.split(": ", 1)
            found[-1].lines.append((question, answer))
    return found
