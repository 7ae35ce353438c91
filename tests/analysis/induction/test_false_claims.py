"""Claims that a slightly wrong encoding would prove.  A run of the evaluator violates each one."""

from typing import NamedTuple

import pytest

from bloomish.analysis.induction.lemma_proofs import LemmaProver
from bloomish.analysis.induction.proof_result import CounterexampleCandidate, StepKind
from bloomish.runtime.simulation.claims.prover_replay import replay_candidate
from bloomish.targets.program_loading import load
from tests.analysis.induction.subjects import subject
from tests.analysis.induction.test_guidance import short_attempts as short_attempts

HERE, OTHER = NODES = ("node-0", "node-1")
BEFORE = """
    from typing import NamedTuple

    class Tag(NamedTuple):
        rank: int
        owner: str

    class Box(NamedTuple):
        content: Any
        rank: int

    class Point(NamedTuple):
        x: float

    @function
    def head(items: list[int]) -> int:
        for item in items:
            return item
        raise ValueError

    @function
    def shown(value: Any) -> str:
        return repr(value)
"""
NEVER_EMPTY = """
    heads = calls(head)
    empty = contract(n=int)
    empty(n) <= heads(a, n) & (a == ())
"""


class Case(NamedTuple):
    """The claim says that `bad` stays empty, unless it has a rule of its own."""

    node: str
    steps: list
    claims: str = ""


def put(*rows) -> dict:
    return {"put": list(rows)}


CASES = {
    "records with one first field are equal": Case(
        """
        put = input(a=Tag)
        bad(0) <= put(a) & put(b) & (a.rank == b.rank) & (a < b)
        """,
        [put(((1, "a"),), ((1, "b"),))],
        "opaque(Tag)",
    ),
    "records are in the order of their last field": Case(
        """
        put = input(a=Tag)
        bad(0) <= put(a) & put(b) & (a < b) & (a.owner > b.owner)
        """,
        [put(((1, "b"),), ((2, "a"),))],
        "opaque(Tag)",
    ),
    "a record takes 1 for 1.0": Case(
        """
        put = input(k=int, a=Box)
        bad(0) <= put(0, a) & put(1, b) & (a != b) & (a.content == b.content) & (a.rank == b.rank)
        """,
        [put((0, (1, 0)), (1, (1.0, 0)))],
        "opaque(Box)",
    ),
    "a field of type float keeps an int": Case(
        """
        put = input(n=int)
        point = scratch(a=Point)
        bag = scratch(a=Any)
        point(Point(n)) <= put(n)
        bag(a.x) <= point(a)
        bad(0) <= bag(a) & put(n) & (b == (a,)) & (b != (n,)) & (a == n)
        """,
        [put((1,))],
        "opaque(Point)",
    ),
    "a column of ints never matches 1.0": Case(
        """
        put = input(a=Any, n=int)
        exact = scratch(a=Any)
        exact(n) <= put(_, n)
        bad(0) <= put(a, _) & put(_, a) & notin(exact(a))
        """,
        [put((1.0, 1))],
    ),
    "a constant in `each` never matches 1.0": Case(
        """
        put = input(a=Any, n=int)
        exact = scratch(a=Any)
        exact(a) <= put(a, _) & each(b, a) & (s == (b,)) & (s == (1,))
        bad(0) <= put(a, _) & each(1, a) & notin(exact(a))
        """,
        [put(((1.0,), 1))],
    ),
    "an address is no text": Case(
        """
        put = input(a=Address, k=str)
        bag = scratch(a=Any)
        bag(a) <= put(a, _)
        bad(0) <= put(_, k) & bag(k)
        """,
        [put((HERE, HERE))],
    ),
    "a record is no tuple": Case(
        """
        put = input(a=Tag)
        bag = scratch(a=Any)
        bag(a) <= put(a)
        bad(0) <= bag((1, "a"))
        """,
        [put(((1, "a"),))],
        "opaque(Tag)",
    ),
    "values with the same items are equal": Case(
        """
        put = input(a=Any)
        bad(0) <= (
            put(a) & put(b) & (field(a, 0, int) == field(b, 0, int)) & (s == (a,)) & (s != (b,))
        )
        """,
        [put(((1,),), ((1, 2),))],
    ),
    "a tuple has no item twice": Case(
        """
        put = input(a=Any)
        other = scratch(a=Any)
        other(a) <= put(a) & each(b, a) & (b != "x")
        bad(0) <= put(a) & (size(a) == 2) & notin(other(a))
        """,
        [put((("x", "x"),))],
    ),
    "a merged set is one of its parts": Case(
        """
        put = input(k=int, a=Address)
        part = scratch(k=Key(int), s=SetUnion(Address))
        whole = scratch(k=Key(int), s=SetUnion(Address))
        large = scratch(k=int)
        part(k, {a}) <= put(k, a)
        whole(0, s) <= part(_, s)
        large(k) <= part(k, s) & (size(s) > 1)
        bad(0) <= whole(_, s) & (size(s) > 1) & notin(large(_))
        """,
        [put((0, HERE), (1, OTHER))],
        "opaque(SetUnion(Address))",
    ),
    "large sets meet, whatever a list names": Case(
        """
        put = input(k=int, a=Address, members=Any)
        part = scratch(k=Key(int), s=SetUnion(Address))
        named = scratch(a=Address)
        meet = scratch(a=Address)
        strange = scratch(a=Address)
        part(k, {a}) <= put(k, a, _)
        named(field(b, 0, Address)) <= put(_, _, m) & each(b, m)
        named(field(b, 1, Address)) <= put(_, _, m) & each(b, m)
        meet(a) <= part(0, s) & part(1, b) & each(a, s) & each(a, b)
        strange(a) <= put(_, a, _) & notin(named(a))
        bad(0) <= (
            part(0, s) & part(1, b) & put(_, _, m) & (size(s) + size(b) > size(m))
            & notin(meet(_)) & notin(strange(_))
        )
        """,
        [put((0, HERE, (NODES,)), (1, OTHER, (NODES,)))],
        "opaque(SetUnion(Address))",
    ),
    "a map that arrives is one that was sent": Case(
        """
        put = input(k=int, n=int)
        told = channel(to=Address, marks=MapUnion(int, Min(int)))
        told(here, {k: n}) <~ put(k, n) & (k + n == 3)
        bad(0) <= told(_, m) & each(1, _, m) & each(2, _, m) & notin(put(_, _))
        """,
        [put((1, 2)), put((2, 1)), {"told": [(HERE, ((1, 2),)), (HERE, ((2, 1),))]}],
        "told = across(Node.told)",
    ),
    "a merged map keeps the greater value of a Min": Case(
        """
        put = input(n=int)
        marks = scratch(k=Key(int), marks=MapUnion(int, Min(int)))
        marks(0, {0: n}) <= put(n)
        bad(0) <= marks(_, m) & each(_, a, m) & put(n) & (a.value() < n)
        """,
        [put((1,), (2,))],
    ),
    "a call behind a condition has returned": Case(
        """
        put = input(items=list[int])
        bad(0) <= put(a) & (a == ()) & (when(a == (), 0, head(a)) == 0)
        """,
        [put(((),))],
        NEVER_EMPTY,
    ),
    "a call in a rule without a match has returned": Case(
        """
        put = input(items=list[int])
        other = input(n=int)
        bad(head(a)) <= put(a) & other(n) & (n > 0) & (a != ())
        bad(0) <= put(a) & (a == ())
        """,
        [put(((),))],
        NEVER_EMPTY,
    ),
    "a function gives one result for 1 and 1.0": Case(
        """
        put = input(k=int, a=Any)
        bad(0) <= put(0, a) & put(1, b) & (a == b) & (shown(a) != shown(b))
        """,
        [put((0, 1), (1, 1.0))],
        "texts = calls(shown)",
    ),
    "staged rows stay": Case(
        """
        put = input(n=int)
        later = scratch(n=int)
        kept = table(n=int)
        later(n) <+ put(n)
        kept(n) <+ put(n)
        """,
        [put((1,)), {}],
        """
        later = across(Node.later, staged=True)
        kept = across(Node.kept)
        false(n) <= kept(a, n) & notin(later(a, n))
        """,
    ),
    "staged rows outlast a crash": Case(
        """
        put = input(n=int)
        later = scratch(n=int)
        kept = table(n=int, durable=True)
        later(n) <+ put(n)
        later(n) <+ kept(n)
        kept(n) <+ put(n)
        """,
        [put((1,)), "crash"],
        """
        later = across(Node.later, staged=True)
        kept = across(Node.kept)
        false(n) <= kept(a, n) & notin(later(a, n))
        """,
    ),
    "a lost disk keeps its last sync": Case(
        """
        put = input(n=int)
        kept = table(n=int, durable=True)
        protocol(by="a test", regained=(kept,))
        kept(n) <= put(n)
        """,
        [put((1,)), "wipe"],
        """
        kept = across(Node.kept)
        synced = across(Node.kept, synced=True)
        lost = across(Node.kept, lost=True)
        false(n) <= lost(a, n) & notin(synced(a, n))
        """,
    ),
    "a node loses one disk at most": Case(
        """
        put = input(n=int)
        kept = table(n=Max(int), durable=True)
        kept(n) <= put(n)
        """,
        [put((1,)), "wipe", put((2,)), "wipe"],
        """
        kept = across(Node.kept)
        lost = across(Node.kept, lost=True)
        false(n) <= lost(a, n) & lost(a, m) & (n < m)
        """,
    ),
    "an arbitrary table stays empty": Case(
        """
        put = input(n=int)
        kept = table(n=int)
        kept(n) <= put(n)
        """,
        [put((1,))],
        """
        arbitrary(Node.kept)
        kept = across(Node.kept)
        false(n) <= kept(_, n)
        """,
    ),
    "all lists of a roster are one value": Case(
        """
        put = input(n=int)
        nodes = roster("node")
        one = scratch(a=Any)
        other = scratch(a=Any)
        one(collect((a, 1))) <= nodes(a)
        other(collect((a, True))) <= nodes(a)
        bad(0) <= put(_) & one(a) & notin(other(a))
        """,
        [put((1,))],
    ),
}


def violated_by_run(cluster, steps) -> bool:
    """Take the steps at the first node, and return whether the last one violates the claim."""
    rosters = {"node": NODES}
    result = replay_candidate(
        cluster, CounterexampleCandidate(StepKind("start"), rosters, HERE, {}, {}, {})
    )
    for step in steps:
        kind, arrivals = (step, {}) if isinstance(step, str) else ("tick", step)
        candidate = CounterexampleCandidate(
            StepKind(kind, "node"), rosters, HERE, result.state, {}, arrivals
        )
        result = replay_candidate(cluster, candidate)
    return "false" in result.violated


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_a_false_claim_is_not_proved(case: str, tmp_path) -> None:
    node, steps, claims = CASES[case]
    lines = ["false = lemma(n=int)", "bad = across(Node.bad)", *map(str.strip, claims.splitlines())]
    lines += [] if "false(" in claims else ["false(n) <= bad(_, n)"]
    node = f"        bad = output(n=int){node}"
    cluster = load(subject(tmp_path, node, "\n".join(lines), BEFORE)).cluster
    assert violated_by_run(cluster, steps)
    assert LemmaProver(cluster, cluster.claims, lambda _: None).failure("false") is not None
