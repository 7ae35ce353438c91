"""Conditional values, methods of text, sums of no rows, and all mistakes of a file."""

from typing import Any

import pytest

from bloomish import (
    BloomishError,
    Cluster,
    Key,
    Program,
    ProgramError,
    Service,
    _,
    collect,
    compile,
    count,
    counter,
    each,
    formatted,
    function,
    greatest,
    input,
    invariant,
    joined,
    least,
    one_of,
    operation,
    or_zero,
    output,
    query,
    scratch,
    simulate,
    size,
    sum_,
    table,
    variables,
    when,
)
from bloomish.analysis.services.operation_classes import free_operations
from bloomish.ir.json import from_json, to_json
from bloomish.notation.printer import program_text
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.targets.program_loading import load

e, m, n, s, t, x = variables("e m n s t x")

NUMBERS = {
    "when": (lambda: when(m == 0, 0, n / m), lambda n, m: n / m + 0.0 if m else 0.0),
    "two": (lambda: when((n > 0) & (m > 0), "yes", "no"), lambda n, m: ("no", "yes")[n > 0 < m]),
    "greatest": (lambda: greatest(n, m, 1), lambda n, m: max(n, m, 1)),
    "least": (lambda: least(n, m), min),
    "mixed": (lambda: least(n, 2.5), lambda n, m: float(min(n, 2.5))),
    "abs": (lambda: abs(n - m), lambda n, m: abs(n - m)),
    "list": (lambda: one_of(n, list(range(3, 900))), lambda n, m: 3 <= n < 900),
    "empty": (lambda: one_of(n, []), lambda n, m: False),
    "tuple": (lambda: one_of(n, (m, 7)), lambda n, m: n in (m, 7)),
    "format": (lambda: formatted("{1:>3}|{0:.1f}", n, m), lambda n, m: f"{m:>3}|{n:.1f}"),
}
TEXTS = {
    "size": (lambda: size(t), len),
    "lower": (lambda: t.strip().lower(), lambda t: t.strip().lower()),
    "upper": (lambda: t.upper(), str.upper),
    "prefix": (lambda: t.startswith("a"), lambda t: t.startswith("a")),
    "contains": (lambda: t.contains("ß"), lambda t: "ß" in t),
    "split": (lambda: t.split(","), lambda t: tuple(t.split(","))),
    "word": (lambda: one_of("b", t.split(",")), lambda t: "b" in t.split(",")),
    "join": (lambda: joined("+", t.split()), lambda t: "+".join(t.split())),
    "list": (lambda: joined("-", [t, "z"]), lambda t: t + "-z"),
    "braces": (lambda: formatted("<{}>", t), lambda t: f"<{t}>"),
}


class Computing(Program):
    numbers = input(n=int, m=int)
    text = input(t=str)
    of_numbers = output(name=str, n=int, m=int, value=Any)
    of_text = output(name=str, t=str, value=Any)
    word = output(word=Any)

    for name, (term, _python) in NUMBERS.items():
        of_numbers(name, n, m, term()) <= numbers(n, m)
    for name, (term, _python) in TEXTS.items():
        of_text(name, t, term()) <= text(t)
    word(x) <= text(t) & t.endswith("b") & each(x, t.split(","))


class Seats(Program):
    event = table(name=str)
    hall = table(event=str, hall=str)
    free = table(hall=str, seat=str, price=float)
    left = scratch(event=Key(str), seats=int, worth=float, names=Any)
    dear = scratch(seats=int)

    event <= [("gig",), ("play",), ("talk",)]
    hall <= [("gig", "A"), ("gig", "B"), ("play", "B")]
    free <= [("A", "A1", 2.5), ("A", "A2", 2.5)]
    left(e, count(), sum_(n), collect(s)) <= event(e) & or_zero(hall(e, x) & free(x, s, n))
    dear(count()) <= or_zero(free(_, _, n) & (n > 100))


class Halls(Seats):
    seats = scratch(event=str, seats=int)

    seats(e, count()) <= Seats.hall(e, x) & or_zero(Seats.free(x, _, _))


def ticked(program, which, **inputs):
    compiled = compile(program)
    node = make_evaluator(compiled.program, compiled.externals, which=which)
    for name, rows in inputs.items():
        node.insert(name, rows)
    node.tick(0.0)
    return node


def exactly(rows):
    return sorted(map(repr, rows))  # tells 0 from 0.0


@pytest.mark.parametrize("which", ["reference", "auto"])
def test_expressions_compute_what_python_does(which):
    pairs = [(a, b) for a in (-4, 0, 3, 7) for b in (-1, 0, 3)]
    texts = ["", "a,b", " Straße  und Weg ", "{0.__class__}", "ééé🙂, a long text"]
    node = ticked(Computing, which, numbers=pairs, text=[(one,) for one in texts])
    assert exactly(node.contents("of_numbers")) == exactly(
        (name, *pair, python(*pair)) for name, (_term, python) in NUMBERS.items() for pair in pairs
    )
    assert exactly(node.contents("of_text")) == exactly(
        (name, text, python(text)) for name, (_term, python) in TEXTS.items() for text in texts
    )
    assert sorted(node.contents("word")) == [("a",), ("b",)]


@pytest.mark.parametrize("which", ["reference", "auto"])
def test_a_group_is_zero_only_if_nothing_in_it_matches(which):
    node = ticked(Halls, which)
    assert exactly(node.contents("left")) == exactly(
        [("gig", 2, 5.0, ("A1", "A2")), ("play", 0, 0.0, ()), ("talk", 0, 0.0, ())]
    )
    assert sorted(node.contents("seats")) == [("gig", 2), ("play", 0)]
    assert node.contents("dear") == [(0,)]


@pytest.mark.parametrize("program", [Computing, Seats])
def test_the_new_words_survive_printing_and_json(program):
    loaded = {"__name__": "printed"}
    exec(program_text(program.ir), loaded)
    assert loaded[program.__name__].ir == program.ir == from_json(to_json(program.ir))


def test_a_function_may_be_called_like_a_word_of_the_language():
    @function
    def least(n: int) -> int:
        return n

    class Older(Program):
        numbers = table(n=int)
        out = scratch(n=int)
        out(least(n)) <= numbers(n)

    assert not [line for line in program_text(Older.ir).splitlines() if "bloomish import" in line
                and "least" in line]  # fmt: skip


@pytest.mark.parametrize("template", ["{0.real}", "{0[1]}", "{} {}", "{name}", "{", "{:{}}", t])
def test_a_template_is_a_constant_that_only_shows_its_values(template):
    with pytest.raises(ProgramError, match=r"LAT03 the template"):

        class Wrong(Program):
            text = input(t=str)
            out = output(t=str)
            out(formatted(template, t)) <= text(t)


class Stock(Service):
    stock = counter(item=str)
    negative = invariant(item=str)
    clamped = operation(item=str, n=int)
    absolute = operation(item=str, n=int)
    capped = operation(item=str, n=int)
    total = query().returns(n=int)

    negative(x) <= stock(x, n) & (n < 0)
    stock.add(x.lower(), greatest(n, 0)) < +clamped(x, n)
    stock.add(x, abs(n)) < +absolute(x, n)
    stock.add(x, least(n, 5)) < +capped(x, n)
    total.answer(sum_(n)) <= or_zero(stock(_, n))


def test_the_prover_knows_what_a_conditional_value_is():
    assert free_operations(compile(Stock)) == {"clamped", "absolute"}


@pytest.mark.slow
@simulate(Cluster(shop=Stock * 3), seeds=1)
def test_a_query_answers_zero(run):
    assert run.ask("shop-0", "total").rows == [(0,)]
    run.ask("shop-0", "clamped", "TEA", -3)
    run.ask("shop-0", "absolute", "tea", -3)
    assert run.ask("shop-0", "total").rows == [(3,)]


WRONG = """\
from bloomish import *

x, n = variables("x n")
print("before")


class First(Program):
    stock = table(item=str, n=int)
    broken = table(item=list_of)
    out = output(n=int)

    out(x) <= stock(x, _)
    out(n) <= broken(n)
    out(max(n, 1)) <= stock(_, n)
    out(n) <= stock(_, n)


print("after")
m = variables("m")


class Second(First):
    First.out(m) <= First.stock(_, n)
    First.out(n) <= First.broken(n)


cluster = Cluster(node=Second)
"""


def test_one_load_reports_all_mistakes_and_none_that_follows_from_another(tmp_path, capsys):
    (tmp_path / "wrong.py").write_text(WRONG)
    with pytest.raises(ProgramError) as raised:
        load(str(tmp_path / "wrong.py"))
    errors = (raised.value, *raised.value.more)
    assert [(one.span.line, one.code) for one in errors] == [
        (9, "DEC01"), (12, "TYP01"), (14, "PYT07"), (23, "VAR01"),
    ]  # fmt: skip
    assert all(f"wrong.py:{one.span.line}: {one.code}" in str(raised.value) for one in errors)
    assert capsys.readouterr().out == "before\n"


def test_a_method_of_any_waits_for_the_type_of_its_column():
    level = variables("level")

    class Alarm(Program):
        seen = table(level=Any)
        rings = output(yes=bool)
        rings(True) <= seen(level) & level.gt(2)

    with pytest.raises(BloomishError, match=r"Any has no method `gt`\n  help: "):
        make_evaluator(Alarm.ir)
