"""Lemmas, contracts, opaque values and disks: true claims are proved, and false ones never."""

import json

import pytest

from bloomish import ProgramError
from bloomish.analysis.induction import lemma_proofs as lemma_prover
from bloomish.analysis.induction.prover import ATTEMPTS, EffortStage, SolverAttempt
from bloomish.cli.main import main
from tests.analysis.induction.subjects import subject, words

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def short_attempts(monkeypatch) -> None:
    """Give up early, because a false claim uses up all attempts."""
    short = EffortStage([SolverAttempt(False, 200_000)], (), 0)
    monkeypatch.setattr(lemma_prover.LemmaProver, "attempts", (*short.attempts, *ATTEMPTS))
    monkeypatch.setattr(lemma_prover, "FOR_STEPS", short)
    monkeypatch.setattr(lemma_prover, "FOR_STATES", short)


def status(arguments: list[str]) -> int:
    with pytest.raises(SystemExit) as stopped:
        main(arguments)
    return stopped.value.code


COUNTERS = """
    step = input(n=int)
    low = table(n=Max(int))
    high = table(n=Max(int))
    low <= [(0,)]
    high <= [(0,)]
    low(n) <+ step(n)
    high(n + 1) <+ step(n)
"""
SEEN = """
    low = across(Node.low)
    high = across(Node.high)
    nodes = roster("node")
"""


def lemmas(missing: str, behind: str, wrong: str = "lemma(n=int)") -> str:
    return f"""{SEEN}
    missing = {missing}
    behind = {behind}
    wrong = {wrong}
    missing(0) <= nodes(a) & notin(high(a, _))
    behind(0) <= low(a, n) & high(a, m) & (m < n)
    wrong(0) <= low(_, n) & (n > 5)
    """


def test_a_lemma_is_proved_only_if_its_premises_are(tmp_path) -> None:
    claims = lemmas("lemma(n=int)", 'lemma(n=int).using("missing")')
    answers = words(subject(tmp_path, COUNTERS, claims))
    assert answers == {"missing": "proved", "behind": "proved", "wrong": "broken"}
    claims = lemmas('lemma(n=int).using(after="wrong")', 'lemma(n=int).using("missing")')
    answers = words(subject(tmp_path, COUNTERS, claims))
    assert answers == {"missing": "unknown", "behind": "unknown", "wrong": "broken"}


def test_an_invariant_does_not_follow_from_a_lemma_that_follows_from_it(tmp_path) -> None:
    claims = f"""{SEEN}
    one = invariant(n=int)
    other = lemma(n=int).implied_by("one")
    one(0) <= low(_, n) & (n > 5)
    other(0) <= low(_, n) & (n > 5)
    """
    assert words(subject(tmp_path, COUNTERS, claims)) == {"one": "broken", "other": "unknown"}


@pytest.mark.parametrize(
    ("behind", "wrong", "message"),
    [
        ('lemma(n=int).implied_by("behind")', "lemma(n=int)", "rest on each other"),
        ('lemma(n=int).using(after="wrong")', 'lemma(n=int).implied_by("behind")', "each other"),
        ('lemma(n=int).using("low")', "lemma(n=int)", "which is no invariant"),
        ("lemma(n=int)", "contract(n=int)", "may only speak of calls"),
    ],
)
def test_wrong_guidance_is_refused(behind: str, wrong: str, message: str, tmp_path) -> None:
    with pytest.raises(ProgramError, match=message):
        words(subject(tmp_path, COUNTERS, lemmas("lemma(n=int)", behind, wrong)))


FIRST = """
    @function
    def first(items: list[int]) -> int:
        for item in items:
            return abs(item)
        raise ValueError
"""
KEEPS_FIRST = """
    put = input(items=list[int])
    kept = table(n=int)
    kept(first(a)) <= put(a)
"""


def with_contract(violation: str) -> str:
    return f"""
    kept = across(Node.kept)
    firsts = calls(first)
    wrong = contract(n=int)
    negative = lemma(n=int)
    positive = lemma(n=int)
    wrong(n) <= firsts(_, n) & {violation}
    negative(n) <= kept(_, n) & (n < 0)
    positive(n) <= kept(_, n) & (n > 0)
    """


def test_a_contract_is_used_and_listed(tmp_path, capsys) -> None:
    assert status(["prove", subject(tmp_path, KEEPS_FIRST, with_contract("(n < 0)"), FIRST)]) != 0
    text = capsys.readouterr().out
    assert "proved   negative" in text and "proved   positive" not in text
    assert "no calls give a row of the contract `wrong`" in text
    assert "equal arguments give equal results in `first`" in text


def test_a_false_contract_is_refused_with_a_call(tmp_path) -> None:
    with pytest.raises(ProgramError, match=r"`wrong` is violated by the calls: first\("):
        words(subject(tmp_path, KEEPS_FIRST, with_contract("(n > 0)"), FIRST))


def test_a_contract_is_tested_on_the_numbers_that_its_function_names(tmp_path) -> None:
    rare = FIRST.replace("abs(item)", "-1 if item == 70_001 else abs(item)")
    with pytest.raises(ProgramError, match="70001"):
        words(subject(tmp_path, KEEPS_FIRST, with_contract("(n < 0)"), rare))


def test_a_contract_is_tested_on_its_examples(tmp_path) -> None:
    rare = FIRST.replace("abs(item)", "-1 if len(items) > 20 else abs(item)")
    claims = with_contract("(n < 0)")
    assert words(subject(tmp_path, KEEPS_FIRST, claims, rare))["negative"] == "proved"
    for examples, message in (
        ("lambda chance: ([1] * chance.randrange(40),)", "`wrong` is violated"),
        ("lambda chance: ([1], 2)", "no generated call of `first` returned"),
        ("[[1]]", "`examples` takes a function"),
    ):
        given = claims.replace("calls(first)", f"calls(first, examples={examples})")
        with pytest.raises(ProgramError, match=message):
            words(subject(tmp_path, KEEPS_FIRST, given, rare))


CASES = {
    "ranked rows": (
        """
        put = input(k=int)
        ranked = output(rank=int, k=int)
        ranked(index(k), k) <= put(k)
        """,
        """
        put = across(Node.put)
        ranked = across(Node.ranked)
        true(0) <= ranked(n, _, k) & notin(put(n, k))
        false(0) <= ranked(_, m, _) & (m > 0)
        """,
    ),
    "collected items": (
        """
        put = input(k=int, a=Any)
        heap = output(k=int, items=Any)
        heap(k, collect(a)) <= put(k, a)
        """,
        """
        put = across(Node.put)
        heap = across(Node.heap)
        true(0) <= heap(n, k, s) & each(a, s) & notin(put(n, k, a))
        false(0) <= heap(n, k, s) & each(a, s) & notin(put(n, 0, a))
        """,
    ),
    "fields of Any": (
        """
        put = input(n=int, k=str)
        kept = table(a=Any)
        kept((k, n)) <= put(n, k) & (n > 0)
        """,
        """
        kept = across(Node.kept)
        true(0) <= kept(_, a) & (field(a, 1, int) < 1)
        false(0) <= kept(_, a) & (field(a, 1, int) < 2)
        """,
    ),
    "one and one point zero": (
        """
        put = input(a=Any)
        kept = table(a=Any)
        kept(a) <= put(a) & (a == 1) & (a != "x")
        """,
        """
        kept = across(Node.kept)
        true(0) <= kept(_, "x")
        false(0) <= kept(_, a) & (b == (a,)) & (b != (1,))
        """,
    ),
    "maps that merge on their way": (
        """
        put = input(k=int, n=int)
        told = channel(to=Address, marks=MapUnion(int, Max(int)))
        kept = table(n=int)
        both = table(n=int)
        told(here, {k: n}) <~ put(k, n) & (n > k)
        kept(n.value() - k) <= told(_, m) & each(k, n, m)
        both(0) <= told(_, m) & each(1, _, m) & each(2, _, m)
        """,
        """
        told = across(Node.told)
        kept = across(Node.kept)
        both = across(Node.both)
        sent_both = scratch(n=int)
        sent_both(0) <= told(_, m) & each(1, _, m) & each(2, _, m)
        true(0) <= told(_, m) & each(k, n, m) & (field((n,), 0, int) <= field((k,), 0, int))
        true(1) <= kept(_, n) & (n < 1)
        false(0) <= both(_, _) & notin(sent_both(_))
        """,
    ),
    "staged rows": (
        """
        put = input(n=int)
        later = scratch(n=int)
        kept = table(n=int)
        later(n) <+ put(n) & (n > 0)
        kept(n) <= later(n)
        """,
        """
        later = across(Node.later, staged=True)
        kept = across(Node.kept)
        true(0) <= later(_, n) & (n < 1)
        true(1) <= kept(_, n) & (n < 1)
        false(0) <= kept(_, _)
        """,
    ),
    "lost syncs": (
        """
        put = input(n=int)
        told = output(n=int)
        kept = table(n=int, durable=True)
        protocol(by="a test", regained=(kept,))
        kept(n) <= put(n) & (n > 0)
        told(n) <= put(n) & kept(n)
        """,
        """
        kept = across(Node.kept)
        synced = across(Node.kept, synced=True)
        told = across(Node.told)
        true(0) <= kept(_, n) & (n < 1)
        true(1) <= synced(a, n) & notin(kept(a, n))
        false(0) <= told(a, n) & notin(synced(a, n))
        false(1) <= told(a, n) & notin(kept(a, n))
        """,
    ),
    "lost disks": (
        """
        put = input(n=int)
        told = output(n=int)
        kept = table(n=int, durable=True)
        kept(n) <= put(n)
        told(n) <= put(n)
        """,
        """
        kept = across(Node.kept)
        lost = across(Node.kept, lost=True)
        told = across(Node.told)
        true(0) <= told(a, n) & notin(kept(a, n)) & notin(lost(a, n))
        false(0) <= told(a, n) & notin(kept(a, n))
        """,
    ),
    "quorums of listed members": (
        """
        put = input(k=int, a=Address)
        fix = input(members=Any)
        group = table(k=Key(int), s=SetUnion(Address))
        members = table(members=Any)
        group(k, {a}) <= put(k, a)
        members(m) <= fix(m)
        """,
        """
        opaque(SetUnion(Address))
        group = across(Node.group)
        members = across(Node.members)
        named = scratch(members=Any, a=Address)
        strange = scratch(node=Address, k=int, members=Any)
        meet = scratch(node=Address)
        apart = scratch(excess=int)
        named(m, field(b, 0, Address)) <= members(_, m) & each(b, m)
        strange(n, k, m) <= group(n, k, s) & members(_, m) & each(a, s) & notin(named(m, a))
        meet(n) <= group(n, 0, s) & group(n, 1, b) & each(a, s) & each(a, b)
        true(0) <= APART & (size(s) + size(b) > size(m))
        false(0) <= APART & (size(s) + size(b) >= size(m))
        """.replace(
            "APART",
            "group(n, 0, s) & group(n, 1, b) & members(_, m) & notin(meet(n)) "
            "& notin(strange(n, 0, m)) & notin(strange(n, 1, m))",
        ),
    ),
    "the pigeonhole principle": (
        """
        put = input(n=int)
        probe = input(n=int)
        span = scratch(least=int, greatest=int, count=int)
        gap = output(spare=int)
        span(min_(n), max_(n), count(n)) <= put(n)
        gap(b + 1 - a - m) <= span(a, b, m) & probe(n) & (a <= n) & (n <= b) & notin(put(n))
        """,
        """
        gap = across(Node.gap)
        true(n) <= gap(_, n) & (n < 1)
        false(n) <= gap(_, n) & (n < 2)
        """,
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_the_true_claim_is_proved_and_the_false_one_is_not(case: str, tmp_path) -> None:
    node, claims = CASES[case]
    how = '.implied_by("")' if "opaque" in claims else ""
    declared = f"\n        true = lemma(n=int){how}\n        false = lemma(n=int){how}"
    answers = words(subject(tmp_path, node, declared + claims))
    assert answers["true"] == "proved" and answers["false"] != "proved"
    if case in ("staged rows", "lost disks"):
        assert answers["false"] == "broken"


def test_an_open_step_names_the_rules_of_the_nodes(tmp_path, capsys) -> None:
    node = "put = input(n=int)\nkept = table(n=int)\nkept(n * n) <= put(n)"
    claims = "kept = across(Node.kept)\nlow = lemma(n=int)\nlow(n) <= kept(_, n) & (n < 0)"
    assert status(["prove", subject(tmp_path, node, claims)]) == 3
    text = capsys.readouterr().out
    assert "UNKNOWN: low, after a tick of a node" in text and ": kept(n * n) <= put(n)" in text


SQUARES = "put = input(k=str, n=int)\nkept = table(k=str, n=int)\nkept(k, n * n) <= put(k, n)"
SQUARE_CLAIMS = """
    kept = across(Node.kept)
    low = lemma(n=int)
    lower = lemma(n=int).implied_by("")
    low(n) <= kept(_, "<b>", n) & (n < 0)
    lower(n) <= kept(_, _, n) & (n == 7)
"""


def test_an_open_step_and_an_open_implication_have_sketches(tmp_path, capsys) -> None:
    target = subject(tmp_path, SQUARES, SQUARE_CLAIMS)
    assert status(["prove", target, "--format", "json"]) == 3
    step, state = (one["sketch"] for one in json.loads(capsys.readouterr().out)["invariants"])
    (arrived,), (added,) = step["arrives"], step["added"]["node-0"]
    assert arrived.startswith('put("<b>", ') and added.startswith('kept("<b>", -')
    assert (state["before"], state["violated"]) == ({"node-0": ["kept(str#1, 7)"]}, ["n = 7"])

    assert status(["prove", target]) == 3
    assert "in the state:\n      node-0: kept(str#1, 7)\n" in capsys.readouterr().out
    assert status(["prove", target, "--format", "html"]) == 3
    page = capsys.readouterr().out
    assert "put(&quot;&lt;b&gt;&quot;" in page and "No evaluator has replayed it" in page


def test_a_claim_without_a_translation_has_no_sketch(tmp_path, capsys) -> None:
    claims = "kept = across(Node.kept)\nlow = lemma(n=int)\nlow(n) <= kept(_, _, n) & (n * n < 0)"
    assert status(["prove", subject(tmp_path, SQUARES, claims)]) == 3
    text = capsys.readouterr().out
    assert "a rule for `low` has" in text and "could not exclude" not in text


def test_sim_names_an_assumption_that_its_inputs_violate(tmp_path, capsys) -> None:
    claims = """
        put = across(Node.put)
        odd = assumption(n=int)
        twice = invariant(n=int)
        odd(n) <= put(_, n) & (n != 123456)
        twice(n) <= put(a, n) & put(b, n) & (a != b) & put(_, 123456)
    """
    node = "put = input(n=int)\nkept = table(n=int)\nkept(n) <= put(n)"
    assert status(["sim", "--no-coordinate", subject(tmp_path, node, claims), "--seeds", "2"]) == 3
    assert "violated the assumption `odd`" in capsys.readouterr().out


def test_a_contract_is_tested_on_a_dozen_members(tmp_path) -> None:
    majority = """
        @function
        def majority(members: Any) -> int:
            return min(len(members) // 2 + 1, 6)
    """
    node = """
        put = input(members=Any)
        quorum = table(least=int)
        quorum(majority(a)) <= put(a)
    """
    claims = """
        quorum = across(Node.quorum)
        majorities = calls(majority)
        small = contract(least=int)
        small(n) <= majorities(a, n) & (2 * n <= size(a))
        empty = invariant(least=int)
        empty(n) <= quorum(_, n) & (n < 1)
    """
    with pytest.raises(ProgramError, match="`small` is violated"):
        words(subject(tmp_path, node, claims, majority))
