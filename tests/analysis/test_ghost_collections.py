"""`check` leaves out what a program keeps only to test its properties; the simulator does not."""

import pytest

import bloomish
from bloomish import BloomishError
from bloomish.cli.main import run
from tests.analysis.nearmiss.shape import compiled

PROGRAM = """
from bloomish import *
from bloomish import _
from bloomish.notation.analysis_annotations import ghost
n, node = variables("n node")

class Messages(Program):
    tell = channel(to=Address, n=int)
    spy = channel(to=Address, n=int)

class Sender(Messages):
    receivers = roster("receiver")
    say = input(n=int)
    Messages.tell(node, n) <~ say(n) & receivers(node)
    Messages.spy(node, n) <~ say(n) & receivers(node)
    ghost(Messages.spy)

class Receiver(Messages):
    heard = table(n=int)
    shown = output(n=int)
    heard(n) <= Messages.tell(_, n)
    shown <= heard
    first = table(n=int)
    overtaken = invariant(n=int)
    first(min_(n)) <+ Messages.spy(_, n) & notin(first(_))
    overtaken(n) <= first(n) & notin(heard(n))
    {line}

cluster = Cluster(sender=Sender, receiver=Receiver * 2)
"""


def target(tmp_path, line):
    path = tmp_path / "haunted.py"
    path.write_text(PROGRAM.format(line=line))
    return str(path)


def test_check_leaves_ghosts_out_and_sim_tests_them(tmp_path, capsys):
    path = target(tmp_path, "ghost(first, overtaken)")
    verdicts = bloomish.check(path).verdicts
    assert [(one.collection, one.word) for one in verdicts] == [("receiver.shown", "monotone")]
    assert run(["sim", "--no-coordinate", path, "--faults", "split=1,loss=0.5"]) == 1
    assert "overtaken" in capsys.readouterr().out


@pytest.mark.parametrize(
    "line, error",
    [
        ("", "`first` reads the ghost `.*spy`"),  # only the sender calls it one
        ("ghost(first, overtaken); shown <= first", "`shown` reads the ghost `first`"),
        ("ghost(first, overtaken, shown)", "clients read the output `shown`"),
        ("ghost()", "names no collection"),
    ],
)
def test_nothing_else_may_depend_on_a_ghost(tmp_path, line, error):
    with pytest.raises(BloomishError, match=error):
        bloomish.check(target(tmp_path, line))


def test_a_ghost_that_can_reject_rows_is_judged():
    made = compiled(
        """class Near(Program):
    put = input(k=int, v=int)
    first, rows = table(k=Key(int), v=int), table(k=int, v=int)
    shown = output(k=int, v=int)
    first <= put
    rows <= put
    shown <= rows
    ghost(first)"""
    )
    words = {one.collection: one.word for one in bloomish.check(made.program).verdicts}
    assert words["shown"] == "needs coordination"


@pytest.mark.slow
def test_ghosts_give_a_plan_no_open_need_and_fail_no_rehearsal(tmp_path, capsys):
    assert run(["coordinate", target(tmp_path, "ghost(first, overtaken)"), "--plan"]) == 0
    assert "spy" not in "".join(capsys.readouterr())
