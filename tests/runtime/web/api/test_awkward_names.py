"""Both generated clients pass their type checkers, whatever names and texts a service has."""

import random
import subprocess
import sys

import pytest

from bloomish import ProgramError
from bloomish.runtime.client.python_codegen import generate_python_client
from bloomish.targets.program_loading import load
from tests.pages import ROOT
from tests.runtime.web.api.typescript import client_of, tsc

WORDS = """date datetime timedelta Decimal UUID str int float bool bytes list tuple set frozenset
dict Any Literal NamedTuple Ok Unpack QueryOptions EllipsisType AsyncIterator Watch count index name
value cursor timeout limit row one ok options node Kind Spot x constructor then connection toString
new delete function default get static private enum null args watch_x pages_x XRow Error Map Promise
Object Refused Answer Headers fetch größe 名前 watch_then a1 A1 a_1 undefined string
cast rows title""".split()
TEXTS = [
    '"',
    "'",
    "\\",
    "*/",
    "`${x}`",
    "\n",
    "\u2028",
    '"""',
    "@ts-expect-error",
    "</script>",
    "é",
]
TYPES = """date; datetime; timedelta; Decimal; UUID; str; int; float; bool; bytes; Any; KIND; SPOT
list[SPOT]; list[KIND | None]; tuple[KIND, ...]; (int, SPOT); SPOT | None; Literal[TEXT, "b"]
Literal[1, 2**60]; Default(int, 3); Default(KIND, KIND("a")); SetUnion(KIND); Max(date)
MapUnion(str, Max(KIND)); MapUnion(int, SetUnion(str)); list[list[int]]"""
TYPES = TYPES.replace("\n", "; ").split("; ")
HEAD = """
import datetime as dt, decimal, enum, typing, uuid
import bloomish as b
T = dict(vars(b), **vars(dt), Decimal=decimal.Decimal, UUID=uuid.UUID, Literal=typing.Literal)
T |= {{name: getattr(b, name) for name in b.__all__}}
T["TEXT"] = {text!r}
T["KIND"] = enum.Enum({kind!r}, {members!r})
T["SPOT"] = typing.NamedTuple({spot!r}, [(n, eval(t, T)) for n, t in {fields!r}])
def C(columns): return {{n: eval(t, T) for n, t in columns}}
def V(size): return b.variables(" ".join(f"v{{n}}" for n in range(size + 1)))[:size]
"""


def generated(chance, is_service):
    """Return a program whose names hide types, or mean something in one of the two languages."""

    def text():
        return "".join(chance.choices(TEXTS, k=3))

    def columns(types=TYPES):
        return [(name, chance.choice(types)) for name in chance.sample(WORDS, 5)]

    kind, spot, name, *calls = chance.sample(WORDS, 9)
    members = dict(zip(chance.sample(WORDS, 3), ("a", text(), "c"), strict=True))
    source = HEAD.format(
        text=text(), kind=kind, spot=spot, members=members, fields=columns(TYPES[:12])
    )
    source += f"class {name}(b.{'Service' if is_service else 'Program'}):\n    {text()!r}\n"
    plain = [one for one in TYPES if not one.startswith(("Set", "Map", "Max", "Default"))]
    for number, call in enumerate(calls):
        given = f"**C({columns(TYPES if is_service else plain)!r})"
        comment = "".join(one for one in text() if one.isprintable())
        if is_service:
            what = chance.choice(["query", "operation"])
            source += f"    {call} = b.{what}({given}).returns({given})"
            source += f".first(2, by=[*C({given[4:-1]})][0])" * (number % 2) + f"  # {comment}\n"
            source += f"    {call}.answer(*V(5)) <= {call}(*V(5))\n"
            source += f"    {call}.refuse({text()!r}) <= {call}(*V(5))\n"
        else:
            request = "request=eval('str', T), " * (number % 2)
            source += f"    {call} = b.input({request}{given})  # {comment}\n"
            source += f"    {call}_out = b.output({request}{given})\n    {call}_out <= {call}\n"
    return source


def programs(folder, count, is_service):
    """Yield files with valid programs.  The language itself refuses some names."""
    chance, found = random.Random(int(is_service)), 0
    for attempt in range(100 * count):
        file = folder / f"awkward_{is_service}_{attempt}.py"
        file.write_text(generated(chance, is_service))
        try:
            program = load(str(file)).programs[0].program
        except ProgramError:
            continue
        yield file, program
        if (found := found + 1) == count:
            return
    raise AssertionError("too few programs are valid")


@pytest.mark.slow
@pytest.mark.sample("12")
@pytest.mark.parametrize("count", [12, 40])
def test_typescript(tmp_path, count):
    for file, _ in programs(tmp_path, count, True):
        file.with_suffix(".ts").write_text(client_of(file))
    assert tsc(tmp_path, "--noEmit", *tmp_path.glob("*.ts")) == ""


@pytest.mark.slow
def test_python(tmp_path):
    for is_service in (True, False):
        for number, (file, program) in enumerate(programs(tmp_path, 20, is_service)):
            text = generate_python_client(program, file.name, blocking=number % 2 == 1)
            (tmp_path / f"client_{file.name}").write_text(text)
            exec(text, {"__name__": __name__})
    # With any further option, mypy could not use what `make check` has cached about bloomish.
    command = [sys.executable, "-m", "mypy", "--strict"]
    done = subprocess.run(
        [*command, *tmp_path.glob("client_*.py")], cwd=ROOT, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout[:5000]
