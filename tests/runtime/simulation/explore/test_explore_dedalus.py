"""Outcomes of Dedalus programs: what the nodes hold in the end, and not what they held on the way.

`@next` rules keep the rows, so these predicates count like tables.
"""

from pathlib import Path

import pytest

from bloomish.analysis.check_pipeline import check
from bloomish.cli.main import run

NODES = """
node("a", "a")@1; node("a", "b")@1; node("b", "a")@1; node("b", "b")@1;
node(X, Y)@next :- node(X, Y);
"""
SET_WITH_TOMBSTONES = """
add("a", "x")@1; remove("b", "x")@2;
added(N, X) :- add(N, X); added(N, X)@next :- added(N, X);
added(M, X)@async :- added(N, X), node(N, M);
removed(N, X) :- remove(N, X); removed(N, X)@next :- removed(N, X);
removed(M, X)@async :- removed(N, X), node(N, M);
member(N, X) :- added(N, X), notin removed(N, X);
"""
REGISTER = """
put("a", "1")@1; put("b", "2")@1;
write("a", V)@async :- put(N, V);
register(S, V)@next :- write(S, V);
register(S, V)@next :- register(S, V), notin write(S, _);
value(S, V) :- register(S, V);
"""
HANDLED_ONCE = """
send("b", 1)@1; send("b", 1)@3;
letter("a", X)@async :- send(N, X);
seen(S, X)@next :- letter(S, X); seen(S, X)@next :- seen(S, X);
handled(S, X)@next :- letter(S, X), notin seen(S, X); handled(S, X)@next :- handled(S, X);
"""


@pytest.mark.parametrize(
    ("text", "status", "shown"),
    [
        (SET_WITH_TOMBSTONES, 0, 'ends with removed at a: ("a", "x")'),
        (HANDLED_ONCE, 0, 'ends with handled at a: ("a", 1)'),
        (REGISTER, 1, "value at a"),
    ],
    ids=["tombstones", "handled once", "register"],
)
def test_exploration_confirms_the_verdict(
    text: str, status: int, shown: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "program.ded"
    path.write_text(NODES + text)
    assert run(["explore", str(path)]) == status
    assert shown in capsys.readouterr().out
    assert check(str(path)).status == status
