"""The answers of the prover as text and as JSON."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.analysis.induction.cluster_model import ClusterModel
from bloomish.analysis.induction.proof_result import (
    REMEMBERED,
    SENT,
    CounterexampleCandidate,
    CounterexampleScene,
    InductionResult,
    InvariantResult,
    ReplayResult,
    Row,
    Tables,
)
from bloomish.ir.errors import location_text, pluralize
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.notation.claims import CompiledClaims
from bloomish.notation.cluster import CompiledCluster

ALWAYS_ASSUMED = (
    "messages may be lost, late or repeated, but nobody forges one",
    "a tick that fails changes nothing, and no rule is suspended",
    "ints that are divided with `/` are below 2**50",
)
NO_PROGRESS = "progress: the proof does not show that anything ever happens"
MOST_NAMED_RULES = 6
"""If no claim depends on more rules than this, the report only counts them for each file."""
ADVICE = (
    "The state before the step satisfies all invariants, but it may be unreachable.",
    "If no run can reach it, add an invariant that says why not.",
    "If only a client or an operator can prevent it, add an assumption.",
    "Otherwise the protocol is wrong: `bloomish explore` or `bloomish sim` may find the run.",
)
SKETCH = (
    "The solver could not exclude this sketch, which has only what it looked at.",
    "No evaluator has replayed it. `_` is any value, and `#` numbers those of a type.",
)


def counterexample_lines(
    claims: CompiledClaims, invariant: str, candidate: CounterexampleCandidate, replay: ReplayResult
) -> CounterexampleScene:
    """Return a counterexample as the lines of text that the report and the picture show."""
    kind = candidate.step.kind
    before = _rows_by_location(claims, {} if kind == "start" else candidate.state)
    after = _rows_by_location(claims, replay.state)
    for places, tables in (before, candidate.local), (after, replay.local):
        if local := _row_lines(tables):
            places.setdefault(candidate.node, []).extend(local)
    removed = _subtract_rows(before, after)
    added = _subtract_rows(after, before)
    return CounterexampleScene(
        "" if kind == "start" else candidate.node,
        candidate.step.describe_at_node(candidate.node),
        candidate.rosters,
        dict(sorted(before.items(), key=lambda item: (item[0] in (SENT, REMEMBERED), item[0]))),
        _row_lines(candidate.arrivals),
        removed,
        added,
        _row_lines({invariant: replay.violated[invariant]}),
    )


def _sorted_rows(rows: Sequence[Row]) -> list[Row]:
    return sorted(rows, key=order_key)


def _row_lines(tables: Tables) -> list[str]:
    return [row_text(name, row) for name, rows in tables.items() for row in _sorted_rows(rows)]


def _rows_by_location(claims: CompiledClaims, state: Tables) -> dict[str, list[str]]:
    kinds = {observed.name: observed.kind for observed in claims.observed}
    places: dict[str, list[str]] = {}
    for name, rows in state.items():
        for row in _sorted_rows(rows):
            if kinds.get(name, "channel") == "channel":
                place = SENT if name in kinds else REMEMBERED
                text = row_text(name, row)
            else:
                place = row[0]
                text = row_text(name, row[1:])
                text += "" if kinds[name] == "table" else f" as {kinds[name]}"
            places.setdefault(place, []).append(text)
    return places


def _subtract_rows(
    places: Mapping[str, Sequence[str]], others: Mapping[str, Sequence[str]]
) -> dict[str, list[str]]:
    left = {
        at: [row for row in rows if row not in others.get(at, ())] for at, rows in places.items()
    }
    return {place: rows for place, rows in left.items() if rows}


def assumption_sentences(claims: CompiledClaims) -> list[str]:
    """Return a sentence for each assumption on which the proofs rest."""
    program = claims.source.program
    own = [
        f"no run has a row of `{collection.name}` ({location_text(collection.span)})"
        for collection in program.collections
        if collection.name in claims.assumptions
    ]
    own += [
        f"no calls give a row of the contract `{collection.name}` "
        f"({location_text(collection.span)}); it was tested"
        for collection in program.collections
        if collection.name in claims.guidance.contracts
    ]
    if functions := [f"`{called.declared.name}`" for called in claims.guidance.calls.values()]:
        own.append(f"equal arguments give equal results in {', '.join(functions)}")
    losing = sorted(
        {
            role
            for observed in claims.observed
            if observed.view == "lost"
            for role in observed.sources
        }
    )
    disks = "no disk is lost"
    if losing:
        disks = f"only nodes of {', '.join(losing)} lose disks, and no disk is an older copy"
    own += [
        "each role has at least one node, and the rosters do not change",
        f"{disks}; a crash takes the other tables back to their facts",
    ]
    if any(observed.view == "synced" for observed in claims.observed):
        own.append("a crash takes all regained tables back to one tick, and no other durable row")
    return [*own, *ALWAYS_ASSUMED]


def left_open_sentences(cluster: CompiledCluster, claims: CompiledClaims) -> list[str]:
    """Return a sentence for each thing that the proofs do not show."""
    sentences = [*claims.left_open, NO_PROGRESS]
    if unread := ClusterModel(cluster, claims).rules_outside_claims():
        places = [location_text(span) for span in unread]
        if len(unread) > MOST_NAMED_RULES:
            files = Counter(Path(span.file).name for span in unread)
            places = [f"{count} in {file}" for file, count in files.most_common()]
        rules = pluralize(len(unread), "rule")
        sentences.append(f"{rules} on which no claim depends: {', '.join(places)}")
    return sentences


def ignored_invariants(cluster: CompiledCluster, claims: CompiledClaims) -> list[str]:
    """Return the invariants of single nodes that the claims do not look at."""
    observed = {pair for collection in claims.observed for pair in collection.sources.items()}
    names = (
        collection.name
        for role in cluster.deployment.roles
        for collection in role.program.collections
        if collection.kind == "invariant" and (role.name, collection.name) not in observed
    )
    return list(dict.fromkeys(names))


def why_not_proved(answer: InvariantResult) -> str:
    """Return in a few words why an invariant is not proved."""
    if answer.word == "broken":
        return f"by {answer.step}"
    if answer.needs:
        return f"no proof without {', '.join(answer.needs)}"
    if answer.step is None and answer.word != "proved":
        return "no proof that its premises imply it"
    return f"no proof and no small counterexample for {answer.step}" if answer.step else ""


def report_text_lines(
    target: str, cluster: CompiledCluster, claims: CompiledClaims, proof: InductionResult
) -> Iterator[str]:
    """Yield the report for people."""
    width = max(len(answer.invariant) for answer in proof.answers)
    for answer in proof.answers:
        yield f"{answer.word:<8} {answer.invariant:<{width}}  {why_not_proved(answer)}".rstrip()
    for answer in proof.answers:
        if answer.counterexample is not None:
            yield from ("", f"BROKEN: {answer.invariant}", *_rule_lines(answer.rule))
            scene = counterexample_lines(claims, answer.invariant, *answer.counterexample)
            yield f"  in a cluster of {', '.join(chain.from_iterable(scene.roles.values()))}"
            yield from _scene_lines(scene)
            yield f"  then the reference evaluator derives {', '.join(scene.violated)}"
        elif answer.word == "unknown" and not answer.needs:
            when = f"after {answer.step}" if answer.step else "from its premises"
            yield from ("", f"UNKNOWN: {answer.invariant}, {when}", *_rule_lines(answer.rule))
            yield from _unknown_lines(answer)
    if proof.status == 1:
        yield from ("", f"help: {ADVICE[0]}", *(f"      {line}" for line in ADVICE[1:]))
    proved = sum(answer.word == "proved" for answer in proof.answers)
    total = pluralize(len(proof.answers), "invariant")
    yield from ("", f"{target}: {proved} of {total} proved for any number of nodes")
    if proved:
        yield from ("assumed:", *(f"  {line}" for line in assumption_sentences(claims)))
        yield "left open:"
        yield from (f"  {line}" for line in left_open_sentences(cluster, claims))
    if names := ignored_invariants(cluster, claims):
        yield f"not looked at, because they are invariants of single nodes: {', '.join(names)}"


def _rule_lines(span: ir.Span) -> Iterator[str]:
    yield f"  {location_text(span)}"
    yield from (f"      {line}" for line in span.text.splitlines())


def _unknown_lines(answer: InvariantResult) -> Iterator[str]:
    if answer.writers:
        yield "  These rules of the nodes change what it reads:"
        yield from (
            f"    {location_text(writer)}: {writer.text.partition(chr(10))[0]}"
            for writer in answer.writers
        )
    if answer.sketch is not None:
        yield from (f"  {line}" for line in SKETCH)
        yield from (f"  {line}" for line in _scene_lines(answer.sketch))
        yield "    then the rule matches" + (" with:" if answer.sketch.violated else "")
        yield from (f"      {line}" for line in answer.sketch.violated)
    if answer.gaps:
        yield "  It depends on what the prover cannot translate, and takes for arbitrary:"
        yield from (f"    {gap}" for gap in answer.gaps)
        yield "  help: rewrite these rules, or state invariants that hold whatever they derive"
    elif answer.sketch is not None:
        yield "  help: if a run can reach this state, the rules are wrong. If not, state an"
        yield "        invariant that says why; a lemma must also name it as a premise"
    else:
        yield "  The solver reached its step limit, or only a large state breaks this rule."
        yield "  help: split the rule, or add an invariant that states a step of the argument"


def _scene_lines(scene: CounterexampleScene) -> Iterator[str]:
    if scene.node or not scene.step:
        heading = "before" if scene.step else "in the state"
        yield f"  {heading}:" + ("" if scene.before else " no rows")
        yield from _located_row_lines(scene.before)
    if scene.step:
        yield f"  {scene.step}" + (", with:" if scene.arrives else "")
    yield from (f"    {row}" for row in scene.arrives)
    if scene.removed or scene.added:
        yield "  which changes:"
        yield from _located_row_lines(scene.removed, "- ")
        yield from _located_row_lines(scene.added, "+ ")


def _located_row_lines(places: Mapping[str, Sequence[str]], mark: str = "") -> Iterator[str]:
    for place, rows in places.items():
        yield from (f"    {mark}{place}: {row}" for row in rows)


def report_data(
    target: str, cluster: CompiledCluster, claims: CompiledClaims, proof: InductionResult
) -> dict[str, Any]:
    """Return the report for `--format json`."""
    return {
        "target": target,
        "status": proof.status,
        "invariants": [_answer_data(claims, answer) for answer in proof.answers],
        "assumed": assumption_sentences(claims),
        "left_open": left_open_sentences(cluster, claims),
        "untranslated": [str(gap) for gap in proof.gaps],
        "not_looked_at": ignored_invariants(cluster, claims),
    }


def _answer_data(claims: CompiledClaims, answer: InvariantResult) -> dict[str, Any]:
    data: dict[str, Any] = {"name": answer.invariant, "answer": answer.word}
    if answer.word != "proved":
        data |= {
            "why": why_not_proved(answer),
            "rule": location_text(answer.rule),
            "needs": list(answer.needs),
        }
        data |= {"untranslated": [str(gap) for gap in answer.gaps]}
        data |= {"changed_by": [location_text(writer) for writer in answer.writers]}
    if answer.sketch is not None:
        data["sketch"] = vars(answer.sketch)
    if answer.counterexample is not None:
        data["counterexample"] = vars(
            counterexample_lines(claims, answer.invariant, *answer.counterexample)
        )
    return data
