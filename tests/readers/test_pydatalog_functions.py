"""Random functions with several clauses, patterns and large numbers: pyDatalog's answers."""

from random import Random

import pytest

from tests.readers.answers import ask
from tests.readers.pydatalog_oracle import canonical, oracle

NUMBERS = (0, 1, 2, 3, 4)


def term(random: Random, names: list[str], functions: dict[str, int], depth: int = 2) -> str:
    """Return an expression over some variables, which may call functions."""
    choice = random.random()
    if not depth or choice < 0.3:
        return random.choice([*names, *names, str(random.choice(NUMBERS))])
    if functions and choice < 0.6:
        name = random.choice([*functions])
        return f"{name}[{','.join(term(random, names, {}, 1) for _ in range(functions[name]))}]"
    left, right = (term(random, names, functions, depth - 1) for _ in range(2))
    return f"({left}{random.choice('+-*')}{right})"


def clause(random: Random, name: str, size: int, functions: dict[str, int]) -> str:
    """Return a fact or a clause of a function. It has one value for a key."""
    keys = [random.choice((one, one, str(random.choice(NUMBERS)))) for one in "AB"[:size]]
    names, head = [one for one in keys if one in "AB"], f"{name}[{','.join(keys)}]"
    if not names:
        return f"{head} = {random.choice(NUMBERS)}"
    one, number = random.choice(names), random.choice(NUMBERS)
    tests = [f"({one}>{number})", f"({one}!={number})", f"({one} in (0,{number}))", f"n({one})"]
    tests += [f"~n({one})", f"(P==({one},{number})) & (P==(C,D)) & (C<D)"]
    body = [*random.sample(tests, random.randrange(3)), f"(V=={term(random, names, functions)})"]
    return f"({head}==V) <= {' & '.join(body)}"


def program(seed: int) -> list[tuple[str, str]]:
    """Return a program with each of its queries."""
    random, functions = Random(seed), {}
    lines = [f"+n({one})" for one in random.sample(NUMBERS, 2)]
    for name in "fg":
        size = random.choice((1, 2))
        lines += [clause(random, name, size, functions) for _ in range(random.randint(1, 3))]
        functions[name] = size
    for number, (name, size) in enumerate(functions.items()):
        call = f"{name}[{','.join('XY'[:size])}]"
        lines += [f"q{number}(X,Y,Z) <= (X in range_(4)) & (Y in range_(3)) & (Z=={call})"]
    values = random.sample((1, 2.0, 2, 0.5, 2**53 + 1, -(2**60) - 1, (1, 2), (3, (4, 5))), 4)
    lines += [f"+{'t' if isinstance(one, tuple) else 'm'}({one})" for one in (*values, 1.5, (0, 0))]
    lines += ["q2(X,Y,Z) <= m(X) & (Y==X*2) & ~n(Y) & t(P) & (P==(Z,W))"]
    return [("\n".join(lines), f"q{number}(X,Y,Z)") for number in range(3)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "seeds", [range(15), pytest.param(range(15, 200), marks=pytest.mark.campaign)]
)
def test_random_functions_answer_alike(seeds: range) -> None:
    questions = [one for seed in seeds for one in program(seed)]
    for (text, query), expected in zip(questions, oracle(questions), strict=True):
        assert canonical(ask(text, query)) == expected, f"{text}\n{query}"
