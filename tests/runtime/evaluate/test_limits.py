"""Input beyond a limit is refused with the limit's name, and input below it works."""

from typing import Any

import pytest

from bloomish import (
    Key,
    Max,
    Program,
    SetUnion,
    _,
    check,
    count,
    field,
    formatted,
    function,
    input,
    notin,
    output,
    scratch,
    table,
    variables,
)
from bloomish.checks.infinite_recursion import endless_rules
from bloomish.cli.main import run
from bloomish.ir import limits
from bloomish.ir.errors import ProgramError
from bloomish.lattices.values import DEPTH, Values
from bloomish.notation.program import compile
from bloomish.readers.dedalus import read_dedalus_text
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, TickFailed
from bloomish.runtime.node.recovery.failed_tick import TickRecovery
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.store.store import Store
from tests.pages import ROOT

a, b, c = variables("a b c")


class Counting(Program):
    to = input(v=int)
    n = scratch(v=int)
    n(0) <= to(_)
    n(a + 1) <= n(a) & to(b) & (a < b)


class Cross(Program):
    put = input(v=int)
    n = table(v=int)
    triples = table(a=int, b=int, c=int)
    n <= put
    triples(a, b, c) <= n(a) & n(b) & n(c)


def ticked(node, **rows):
    for name, values in rows.items():
        node.insert(name, [(value,) for value in values])
    node.tick()
    return node


def test_both_evaluators_allow_the_same_rounds(make, monkeypatch):
    monkeypatch.setattr(limits, "ROUNDS", 3000)
    assert len(ticked(make(Counting), to=[2990]).contents("n")) == 2991
    with pytest.raises(TickFailed, match=r"n_2: .* the limit of 3,000 rounds"):
        ticked(make(Counting), to=[3010])


def test_a_long_recursion_with_lattices_and_two_recursive_literals(make):
    class Far(Program):
        link = input(a=int)
        far = scratch(node=Key(int), steps=Max(int))
        seen = scratch(node=int)
        both = scratch(node=int)
        far(0, 0) <= link(0)
        far(a + 1, b + 2) <= far(a, b) & link(a)
        seen(0) <= link(0)
        both(a) <= seen(a) & link(a)
        seen(a + 1) <= seen(a) & both(a)

    node = ticked(make(Far), link=range(120))
    assert node.contents("far") == [(n, 2 * n) for n in range(121)]
    assert node.contents("seen") == [(n,) for n in range(121)]


@pytest.mark.parametrize(
    ("rule", "status"),
    [(", Y < 290", 0), (", Y < 310", 2), ("", 2), (", notin m(X, Y)", 2)],
)
def test_fault_injection_allows_the_same_rounds(rule, status, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(limits, "ROUNDS", 300)
    (file := tmp_path / "n.ded").write_text(
        f'n("a", 0)@1; m("a", 5)@1; n(X, 0)@next :- n(X, 0); n(X, Y+1) :- n(X, Y){rule};\n'
        "pre(X) :- n(X, 0); post(X) :- n(X, 290);"
    )
    assert run(["ldfi", str(file), "--nodes", "a", "--eot", "2"]) == status
    assert ("the limit of 300 rounds" in capsys.readouterr().err) == bool(status)


def test_a_cross_product_fails_its_tick_and_the_node_goes_on(make, monkeypatch):
    monkeypatch.setenv(limits.TICK_VARIABLE, "40000")
    node = make(Cross)
    with pytest.raises(TickFailed, match=r"triples_1: it derives too much .* limit") as failed:
        ticked(node, put=range(100))
    recovery = TickRecovery(node).recover(failed.value, 0.0, 1)
    assert (len(recovery.rejected), len(recovery.failures)) == (100, 1)
    assert len(ticked(node, put=range(10)).contents("triples")) == 1000


def test_a_log_skips_no_command_for_its_size(make, monkeypatch):
    class Logged(Program):
        put = input(v=int)
        skip = input(start=int, end=int)
        due = table(v=int)
        due(a) < +put(a)
        later = scratch(a=int, b=int, c=int)
        later(a, b, c) <= due(a) & due(b) & due(c) & notin(skip(_, _))

    monkeypatch.setenv(limits.TICK_VARIABLE, "40000")
    node = ticked(make(Logged), put=range(100))
    with pytest.raises(TickFailed, match="derives too much") as failed:
        node.tick()
    assert node.probe(0.0, [("skip", (0, 1))]) is None
    with pytest.raises(UnrecoverableTick):
        TickRecovery(node, ["skip"]).recover(failed.value, 0.0, 2)


def test_fault_injection_refuses_a_cross_product(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv(limits.TICK_VARIABLE, "40000")
    facts = "".join(f'n("a", {n})@1;' for n in range(30))
    (file := tmp_path / "n.ded").write_text(
        f"{facts} t(X, A, B, C) :- n(X, A), n(X, B), n(X, C); pre(X) :- n(X, 0); post(X) :- pre(X);"
    )
    assert run(["ldfi", str(file), "--nodes", "a", "--eot", "2"]) == 2
    assert "t_1: it derives too much in one tick" in capsys.readouterr().err


def test_a_node_may_scan_and_restart_with_more_rows_than_a_tick_may_derive(make, monkeypatch):
    class Kept(Program):
        put = input(v=int)
        ask = input(v=int)
        n = table(v=int, durable=True)
        twice = scratch(a=int, b=int)
        size = output(n=int)
        n <= put
        twice(a, a) <= n(a)
        size(count()) <= ask(_) & twice(a, _)

    monkeypatch.setenv(limits.TICK_VARIABLE, "400")
    node, restarted = make(Kept), make(Kept)
    for start in range(0, 1000, 40):
        ticked(node, put=range(start, start + 40))
    restarted.load({"n": node.contents("n")})
    for one in (node, restarted):
        assert ticked(one, ask=[0]).contents("size") == [(1000,)]


@pytest.mark.parametrize(
    ("start", "grow", "said"),
    [(1, lambda a: (a,), "nested deeper than 64"), ("ab", lambda a: a + a, "derives too much")],
)
def test_a_value_cannot_grow_without_end(make, monkeypatch, start, grow, said):
    class Growing(Program):
        put = input(v=Any)
        n = scratch(v=Any)
        n <= put
        n(grow(a)) <= n(a)

    monkeypatch.setenv(limits.TICK_VARIABLE, "40000")
    with pytest.raises(TickFailed, match=said):
        ticked(make(Growing), put=[start, start * 2])


@function
def below(path: str, name: str) -> str:
    return path + "/" + name


@function
def wrapped(path: str) -> tuple[str, int]:
    return path + "/x", 0


@function
def padded(number: int) -> str:
    return f"{number:0900}"


TOO_MANY_BYTES = r"derives too much in one tick: the limit is 160,000 bytes of new values"


@pytest.fixture
def small_ticks(monkeypatch):
    monkeypatch.setenv(limits.TICK_VARIABLE, "10000")


@pytest.mark.parametrize(
    "grow",
    [
        lambda path: path + "/x",
        lambda path: below(path, "x"),
        lambda path: field(wrapped(path), 0, str),
        lambda path: path.replace("/", "/xx"),
        lambda path: path.replace("", path),
        lambda path: path.join((path, path, path)),
        lambda path: formatted("{}/x", path),
    ],
)
def test_a_recursion_is_bounded_in_bytes_whatever_builds_its_values(make, small_ticks, grow):
    class Paths(Program):
        put = input(v=str)
        path = scratch(v=str)
        path <= put
        path(grow(a)) <= path(a) & (a != "end")

    node = make(Paths)
    for _attempt in range(4):  # a failed tick leaves nothing that would let the next one go further
        with pytest.raises(TickFailed, match="path_2: it " + TOO_MANY_BYTES):
            ticked(node, put=["/a"])
    node.set_arrivals([])
    assert ticked(node, put=["end"]).contents("path") == [("end",)]


@pytest.mark.parametrize(
    "build",
    [
        lambda text: text.replace("", text),
        lambda text: text.join(text.split("x")),
    ],
)
def test_a_method_does_not_begin_a_text_beyond_the_limit(make, build):
    class Once(Program):
        put = input(v=str)
        built = output(v=str)
        built(build(a)) <= put(a)

    with pytest.raises(TickFailed, match="the limit is 512,000,000 bytes"):
        ticked(make(Once), put=["x" * 400_000])


class Padding(Program):
    put = input(v=int)
    n = table(v=int, durable=True)
    text = scratch(v=str)
    n <= put
    text(padded(a)) <= n(a)


def test_many_short_values_count_as_one_long_one(make, small_ticks):
    assert len(ticked(make(Padding), put=range(150)).contents("text")) == 150
    with pytest.raises(TickFailed, match=TOO_MANY_BYTES):
        ticked(make(Padding), put=range(250))


def test_views_may_grow_beyond_the_bytes_of_a_tick_and_are_built_again(make, small_ticks):
    node, restarted = make(Padding), make(Padding)
    for start in range(0, 1000, 100):
        ticked(node, put=range(start, start + 100))
    restarted.load({"n": node.contents("n")})
    assert ticked(restarted).contents("text") == node.contents("text")
    assert len(ticked(restarted, put=[1000]).contents("text")) == 1001


def test_the_memory_of_the_machine_bounds_the_first_tick_after_a_restart(
    make, small_ticks, monkeypatch
):
    monkeypatch.setattr(limits, "memory_limit", lambda: 600_000)
    restarted = make(Padding)
    restarted.load({"n": [(n,) for n in range(1000)]})
    with pytest.raises(TickFailed, match="bytes of new values"):
        restarted.tick()


def test_a_replay_may_build_what_the_replicas_once_could(make, small_ticks):
    with limits.replay_limit():
        assert len(ticked(make(Padding), put=range(1000)).contents("text")) == 1000


def test_the_merges_of_a_lattice_count(make, small_ticks):
    class Spread(Program):
        put = input(v=int)
        all_ = scratch(items=SetUnion(int))
        own = scratch(key=Key(int), items=SetUnion(int))
        all_({a}) <= put(a)
        own(a, b) <= put(a) & all_(b)
        own(a, {-a - 1}) <= put(a)

    assert len(ticked(make(Spread), put=range(50)).contents("own")) == 50
    with pytest.raises(TickFailed, match=TOO_MANY_BYTES):
        ticked(make(Spread), put=range(300))


def test_the_advice_for_an_endless_recursion_does_not_spread_it_over_ticks():
    class Endless(Counting):
        Counting.n(a - 1) <= Counting.n(a)

    for text in (limits.too_many_rounds(), *check(Endless).warnings):
        assert "bound the new value" in text
        assert "next tick" not in text and "<+" not in text


@pytest.mark.parametrize(
    ("rules", "endless"),
    [
        ("n(X, Y+1) :- n(X, Y);", True),
        ("n(X, Z) :- n(X, Y), Z == Y - 2, m(X, _), Y < 0;", True),
        ("n(X, Y+1) :- n(X, Y), Y > 0, notin m(X, 1);", True),
        ("m(X, Y+1) :- n(X, Y); n(X, Y) :- m(X, Y);", True),
        ("n(X, Y+1) :- n(X, Y), Y < 9;", False),
        ("n(X, Y+1) :- n(X, Y), m(X, Y);", False),
        ("n(X, Y+1) :- n(X, Y), notin m(X, Y+1);", False),
        ("n(X, Z) :- n(X, Y), Z == Y + 1, m(X, Z);", False),
        ("n(X, Y+1)@next :- n(X, Y);", False),
        ("n(X, Y+0) :- n(X, Y);", False),
        ('n("b", Y+1) :- n("a", Y);', False),
        ("n(X, Y+1) :- n(X, Y), n(X, 0), m(X, Y);", False),
        ("k(X, Y+1, Z) :- k(X, Y, Y), m(X, Z);", False),
        ("m(X, Y+1) :- n(X, Y); n(X, Y-1) :- m(X, Y);", False),
        ("m(X, Y+1) :- n(X, Y); n(X, Y) :- m(X, Y), Y < 9;", False),
    ],
)
def test_endless_rules_are_found_and_no_others(rules, endless):
    program = read_dedalus_text(f'n("a", 1)@1; m("a", 2)@1; {rules}').program
    assert bool(endless_rules(program)) == endless


def test_check_warns_of_an_endless_rule():
    class Endless(Counting):
        Counting.n(a - 1) <= Counting.n(a)

    (warning,) = check(Endless).warnings
    assert "derives further rows without end" in warning
    assert not check(Counting).warnings


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("rule", "most"),
    [
        (lambda n: f"q(X, Y{'+1' * n}) :- p(X, Y);", limits.EXPRESSION),
        (lambda n: f"q(X) :- {', '.join(['p(X, _)'] * n)};", limits.JOINED),
        (lambda n: f'q("a"{", 1" * (n - 1)})@1;', limits.COLUMNS),
    ],
)
def test_rules_have_limits(rule, most):
    assert read_dedalus_text(f'p("a", 1)@1; {rule(most)}').program
    for size in (most + 1, 10 * most):
        with pytest.raises(ProgramError, match=f"the limit of {most:,} "):
            read_dedalus_text(f'p("a", 1)@1; {rule(size)}')


def test_the_widest_table_can_be_stored(tmp_path):
    class Wide(Program):
        wide = table(**{f"c{n}": int for n in range(limits.COLUMNS)}, durable=True)

    store = Store(tmp_path / "x.sqlite", "x", compile(Wide).program, Values(), ())
    store.close()


def test_the_page_states_the_limits():
    page = (ROOT / "docs" / "reference" / "limits.md").read_text()
    numbers = [value for name, value in vars(limits).items() if type(value) is int]
    for number in (*numbers, DEPTH, FRAME_MAXIMUM, limits.python_match_limit()):
        assert f"| {number:,} " in page
