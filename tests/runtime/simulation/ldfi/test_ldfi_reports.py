"""All that `bloomish ldfi` says and writes about some small programs.

`BLOOMISH_UPDATE_GOLDEN=1 pytest tests/runtime/simulation/ldfi/test_ldfi_reports.py` writes the
reports again. Read the difference before you commit it.
"""

import json
import os
from pathlib import Path

import pytest

from bloomish.cli.main import run

GOLDEN = Path(__file__).parents[3] / "golden" / "ldfi"
RELAY = """
link("a", "b")@1; link("b", "c")@1; link(X, Y)@next :- link(X, Y);
first("a", "c")@1; got("a", "é")@1; got(X, V)@next :- got(X, V);
got(Y, V)@async :- got(X, V), first(X, Y);
got(Y, V)@async :- got(X, V), link(X, Y);
copies(X, count<V>) :- got(X, V);
pre("c") :- got(_, _), got("b", _)@2;
post(X) :- copies(X, 1);
"""
COUNTED = """
part("a", "c", 1)@1; part("b", "c", 2)@1; part("b", "c", 2)@2; part("b", "c", 3)@1;
seen(Y, max<N>)@async :- part(X, Y, N);
seen(X, N)@next :- seen(X, N);
low(X, min<N>) :- seen(X, N), N > 0;
odd(X) :- low(X, 1);
pre(X) :- seen(X, _);
post(X) :- seen(X, _), notin odd(X);
"""
LATTICE = """
from bloomish import *

node, x = variables("node x")


class Wire(Program):
    tell = channel(to=Address, x=int)


class Giver(Wire):
    takers = roster("taker")
    known = table(x=int)

    known <= [(7,)]
    Wire.tell(node, x) <~ known(x) & takers(node)


class Taker(Wire):
    most = table(one=Key(int), x=Max(int))
    told = eventually(one=int)

    most(0, x) <= Wire.tell(_, x)
    told(x) <= most(x, _)


cluster = Cluster(giver=Giver, taker=Taker * 2)
"""
FILES = "--exhaustive --trace run.jsonl --lineage post.dot"
"""A solver could choose among several sets of faults. This takes the first one."""
CASES = {
    "relay": ("relay.ded", RELAY, f"--nodes a,b,c --eot 3 --eff 2 --crashes 1 {FILES}"),
    "relay_frozen": (
        "relay.ded", RELAY, f"--nodes a,b,c --eot 4 --eff 2 --crashes 1 --crash frozen {FILES}",
    ),
    "relay_holds": ("relay.ded", RELAY, "--nodes a,b,c --eot 3 --eff 2 --lineage post.dot"),
    "counted": ("counted.ded", COUNTED, "--nodes a,b,c --eot 3 --eff 2"),
    "lattice_lost": ("told.py", LATTICE, "--eot 2 --eff 2"),
    "lattice_frozen": ("told.py", LATTICE, "--eot 3 --eff 1 --crashes 1 --crash frozen"),
    "lattice_hasty": ("told.py", LATTICE, "--eot 1 --eff 1"),
    "lattice_holds": ("told.py", LATTICE, "--eot 3 --eff 2"),
}  # fmt: skip


@pytest.mark.parametrize("name", CASES)
def test_the_report(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    file, program, options = CASES[name]
    monkeypatch.chdir(tmp_path)
    Path(file).write_text(program)
    status = run(["ldfi", file, *options.split()])
    said = [f"status {status}", capsys.readouterr().out]
    assert run(["ldfi", file, *options.split(), "--format", "json"]) == status
    data = json.loads(capsys.readouterr().out)
    said += (f"{key}: {json.dumps(value)}" for key, value in data.items() if key != "steps")
    for written in ("post.dot", "run.jsonl"):
        said += sorted(Path(written).read_text().splitlines()) if written in options else ()
    text, expected = "\n".join(said) + "\n", GOLDEN / f"{name}.txt"
    if os.environ.get("BLOOMISH_UPDATE_GOLDEN"):
        expected.write_text(text)
    assert text == expected.read_text()
