"""`check` warns of a function that reads the clock, chance or the order of a set; `sim` notices."""

import datetime
import itertools
import json
import random
import secrets
import time
import uuid
from datetime import date
from random import choice
from time import monotonic as seconds

import pytest

from bloomish import Program, Service, compile, function, input, operation, table, variables
from bloomish.checks import impure_functions
from bloomish.cli import main
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from tests.services.simulated import cluster_of

(n,) = variables("n")


def stamp(n):
    return time.time()


def imported_inside(n):
    from os import urandom

    return urandom(n)


def first(tags: frozenset[str]):
    for tag in tags:
        return tag


def joined(one, other):
    both = set(one) | set(other)
    return ",".join(both)


def seeded(n):
    random.seed(n)
    return random.random()


def shadowed(time, choice):
    return time.time(), choice()


def has_long(tags: frozenset[str]):
    for tag in tags:
        if len(tag) > 3:
            return True
    return recursive(tags)


def recursive(tags):
    return has_long(tags)


READS = {
    impure_functions.CLOCK: [
        stamp,
        lambda: stamp(1),
        lambda: seconds(),
        lambda: datetime.datetime.now(datetime.UTC),
        lambda: date.today(),
        lambda: time.strftime("%Y"),
        lambda: time.gmtime(),
    ],
    impure_functions.CHANCE: [
        imported_inside,
        lambda: random.random(),
        lambda: choice("ab"),
        lambda: random.Random().random(),
        lambda: uuid.uuid4(),
        lambda: secrets.token_hex(),
    ],
    impure_functions.HASH: [
        lambda text: hash(text) % 4,
    ],
    impure_functions.ORDER: [
        first,
        joined,
        lambda text: list(set(text)),
        lambda text: next(iter({*text})),
        lambda text: [one * 2 for one in set(text)],
        lambda text: set(text).pop(),
    ],
    None: [
        seeded,
        shadowed,
        has_long,
        lambda n: random.Random(n).random(),
        lambda n: time.strftime("%Y", time.gmtime(n)),
        lambda n: datetime.datetime.fromtimestamp(n, datetime.UTC),
        lambda text: uuid.uuid5(uuid.NAMESPACE_DNS, text),
        lambda text: ",".join(sorted(set(text))),
        lambda text: sum(len(one) for one in set(text)),
        lambda text: [one for one in text if one in {"a", "b"}],
    ],
}


def test_what_a_function_plainly_reads():
    for source, functions in READS.items():
        for one in functions:
            found = {read for read, _ in impure_functions.impure_reads(one, set())}
            assert found == {source} - {None}, one.__code__


PROGRAMS = """
import time
from bloomish import *
n, to, at = variables("n to at")

@function
def behind(n: int) -> float:
    return time.time()

@function
def before(n: int) -> int:
    return time.time_ns()

class Stamps(Service):
    partition(by="n", groups=2)
    stamps = table(n=Key(int), at=float)
    put = operation(n=int)
    stamps(n, behind(n)) <+- put(n)

class First(Program):
    replicas = roster("replica")
    put = input(n=int)
    sent = channel(to=Address, n=int)
    stamps = table(n=int, at=float)
    sent(to, before(n)) <~ put(n) & replicas(to)
    stamps(min_(n), min_(behind(n))) <+ sent(_, n) & notin(stamps(_, _))

first = Cluster(replica=First * 3)
"""


@pytest.mark.slow
@pytest.mark.parametrize("words", ["Stamps", "first --coordinate --no-explore"])
def test_check_warns_only_of_the_functions_behind_a_log(words, tmp_path, capsys):
    name, *options = words.split()
    (file := tmp_path / f"impure_{name.lower()}.py").write_text(PROGRAMS)
    main.run(["check", f"{file}:{name}", *options])
    warning = f"{file}:8: the function `behind` reads the clock"
    assert f"error: {warning}" in (said := capsys.readouterr().out) and "`before`" not in said
    if not options:
        main.run(["check", f"{file}:{name}", "--format", "json"])
        assert json.loads(capsys.readouterr().out)["warnings"][0].startswith(warning)


NUMBERS = itertools.count()


@function
def numbered(n: int) -> int:
    return next(NUMBERS)


@function
def described(n: int | None) -> str:
    return str(1 // n)


class Numbers(Service):
    numbers = table(n=int)
    put = operation(n=int, ordered=True)

    numbers(numbered(n)) < +put(n)


class Texts(Program):
    put = input(n=int)
    texts = table(text=str)

    texts(described(n % 2)) <= put(n)


@pytest.mark.slow
def test_a_run_fails_if_a_function_gives_two_results():
    settings = SimulationSettings(cluster_of(Numbers, frozenset()), FaultRates(), rows=1)
    violation = run_seed(settings, 0).violations[0]
    assert violation.property == ("two results:", "numbered")
    assert ") returned " in violation.text and ", and then returned " in violation.text


def test_a_function_that_always_raises_for_an_argument_has_one_result():
    source = compile(Texts)
    members = tuple(ClusterMember(node, source.program, source.externals) for node in "ab")
    result = run_seed(SimulationSettings(SimulatedCluster("texts", members, {}), FaultRates()), 0)
    assert result.rejected_rows and not result.violations


def collected(word, words=[]):  # noqa: B006
    words.append(word)
    return words


def collected_anew(word, words=None):
    words = words or []
    words.append(word)
    return words


def test_a_list_that_is_a_default_keeps_the_items_of_earlier_calls():
    (found,) = impure_functions.impure_reads(collected, set())
    assert found[0] == impure_functions.EARLIER_CALLS
    assert not [*impure_functions.impure_reads(collected_anew, set())]
