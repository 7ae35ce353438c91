"""Draws mutants of the log's rules, and simulates those that are still proved.

python -m tests.analysis.induction.log_mutants [--mutants 200] [--record build/log-mutants.jsonl]

A mutant differs in one rule: it lacks a literal, or has another comparison or another variable.
One that is proved and breaks safety in a run shows a gap in the claims.  The record has a line for
each finished mutant, and the next run goes on from there.  Delete it after a change of the log.

A mutant that is still proved runs in the simulator, under the key-value store of
`programs/multipaxos.py`.  The invariants of these runs share no rule with the claims.
`make test-all` tries three of the mutants, and `make campaign` all.  Of the 200 mutants, which have
a fixed seed:

- 86 do not load, for example because a variable has no value.
- 27 are not proved.  The solver gives up on each of them; it finds a model for none.
- 17 are proved and safe in the runs, but a call or an upgrade never finishes.
- 70 are proved, and the runs show no harm.
- None is proved and breaks safety in a run.

These counts have limits:

- Each proved mutant gets five runs: with rival leaders, reads at a deposed leader, a lost disk,
  changes of members, and upgrades.  A rare harm can escape them.  No run has a snapshot of several
  blocks, or votes on several pages.
- 25 of the proved mutants are in `witnesses.py`.  Neither the proof nor these runs have an older
  copy of a disk.
- The rules of `stalls.py`, `repairs.py` and `ordering.py` are not mutated, because the store does
  not have them.
- The campaign gives the solver fewer attempts than `bloomish prove` does.
"""

import argparse
import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import cache
from itertools import islice
from pathlib import Path
from random import Random
from typing import NamedTuple

import networkx as nx

from bloomish import ProgramError, ir
from bloomish.analysis.induction.cluster_model import ClusterModel
from bloomish.analysis.induction.lemma_proofs import LEMMA_ATTEMPTS, lemma_premise_formulas
from bloomish.analysis.induction.proof_result import StepKind
from bloomish.analysis.induction.sort_inference import Untranslatable
from bloomish.analysis.induction.transition_relation import (
    InvariantGoal,
    Transition,
    infer_sorts,
    step_kinds,
)
from bloomish.analysis.logic.induction_solver import check_satisfiability
from bloomish.analysis.logic.smt_formulas import FALSE, Term
from bloomish.checks.check_passes import check
from bloomish.checks.recoverable_tables import regained_tables
from bloomish.ir.text import rule_text
from bloomish.ir.walk import atoms_of
from bloomish.notation.elaborate import compiled
from bloomish.programs.log.paxos import Reads
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.targets.program_loading import load
from tests.analysis.mutants import drop_literal, other_condition, other_variable
from tests.programs.campaigns import world
from tests.programs.test_multipaxos import WORLDS, campaign, moving, reading, replacing, upgrading

SEED = 0
ROLE = "replica"
RUNS = ((campaign, 1), (reading, 12), (replacing, 21), (moving, 2), (upgrading, 4))
"""Runs of the key-value store, with seeds that show mistakes of `tests/programs/planted`."""
SAFETY = {"torn", "fork", "stale", "executed_twice", "mixed"}
"""The invariants of these runs.  They share no rule with the claims."""

NO_LOAD, REFUTED, GAVE_UP = "does not load", "a step is refuted", "the solver gives up"
HARMLESS, STUCK, UNSAFE = "proved, no harm seen", "proved, no progress", "proved, but UNSAFE"


class Mutant(NamedTuple):
    """A rule of the log, and the rule that takes its place."""

    right: ir.Rule
    wrong: ir.Rule

    def planted(self, program: ir.Program) -> ir.Program:
        """Return a program that inherits the log, with the wrong rule."""
        (old,) = (one for one in program.rules if replace(self.right, name=one.name) == one)
        new = replace(self.wrong, name=old.name)
        return replace(program, rules=tuple(new if one is old else one for one in program.rules))


def mutants(seed: int = SEED) -> Iterator[Mutant]:
    """Yield different mutants.  The three kinds of changes take turns."""
    program, chance, seen = compiled(Reads).program, Random(seed), set()
    own = tuple(one for one in program.rules if Path(one.span.file).parent.name == "log")
    program = replace(program, rules=own)
    while True:
        change = (drop_literal, other_condition, other_variable)[len(seen) % 3]
        for right, wrong in zip(own, change(program, chance).rules, strict=True):
            if right != wrong and (text := rule_text(wrong)) not in seen:
                seen.add(text)
                yield Mutant(right, wrong)


# ------------------------------------------------------------------ the proof


class Proofs:
    """Proves mutants, and reuses what it can from the proof of the right rules.

    A goal gets one attempt more than it needs with the right rules.  So `bloomish prove`, which
    tries longer, may prove a mutant on which the solver gives up here.
    """

    def __init__(self) -> None:
        self._cluster = load("bloomish.programs.log.proof").cluster
        self._claims = self._cluster.claims
        self._right = ClusterModel(self._cluster, self._claims)
        infer_sorts(self._right)
        self._original = cache(lambda step: Transition(self._right, step))
        self._proved: set[int] = set()
        """The questions that have a proof, whatever their symbols are called."""
        self._needed: dict[tuple[StepKind, int], int] = {}

    def failure(self, mutant: Mutant) -> tuple[str, str] | None:
        """Return why a mutant is not proved, and the error or the lemma.  None if it is proved."""
        deployment = self._cluster.deployment
        role, *other_roles = deployment.roles
        program = mutant.planted(role.program)
        try:
            check(program)
        except ProgramError as error:
            return NO_LOAD, error.code
        if regained_tables(program) != regained_tables(role.program):
            steps, lemmas = step_kinds(self._right), list(self._claims.invariants)
        else:
            steps, lemmas = [StepKind("tick", ROLE)], self._touched(program, mutant.wrong)
        roles = (replace(role, program=program), *other_roles)
        cluster = replace(self._cluster, deployment=replace(deployment, roles=roles))
        system = ClusterModel(cluster, self._claims)
        vars(system.sorts).update(deepcopy(vars(self._right.sorts)))
        for step in steps if lemmas else ():
            transition = _settled(system, step)
            for name in lemmas:
                if (outcome := self._broken(transition, name)) is not None:
                    return outcome, name
        return None

    def _touched(self, program: ir.Program, wrong: ir.Rule) -> list[str]:
        """Return the lemmas whose step may depend on a rule, the nearest first."""
        part, judge, feeds = self._right.roles[ROLE], self._right.judge, nx.DiGraph()
        for rule in program.rules:
            # "next" is a collection after the step, which is all that the claims see.
            head = rule.head if rule.op == "<=" else ("next", rule.head)
            if rule.head not in part.arbitrary:
                feeds.add_edges_from((atom.collection, head) for atom in atoms_of(rule))
            feeds.add_edge(rule.head, ("next", rule.head))
        for one in self._claims.observed:
            if ROLE in one.sources:
                feeds.add_edge(("next", one.sources[ROLE]), ("claims", one.name))
            for name in part.observed if one.view == "synced" else ():
                if part.collections[name].durable:  # its change may be what forces the sync
                    feeds.add_edge(("next", name), ("claims", one.name), weight=5)
        for rule in judge.source.program.rules:
            for atom in atoms_of(rule):
                feeds.add_edge(("claims", atom.collection), ("claims", rule.head), weight=0.1)
        if wrong.head in part.arbitrary:
            return []
        start = wrong.head if wrong.op == "<=" else ("next", wrong.head)
        distance = nx.single_source_dijkstra_path_length(feeds, start)
        stepped = [name for name, one in self._claims.guidance.lemmas.items() if not one.is_implied]
        touched = [name for name in stepped if ("claims", name) in distance]
        return sorted(touched, key=lambda name: distance["claims", name])

    def _broken(self, transition: Transition, name: str) -> str | None:
        """Return why a step is not shown to keep a lemma, or None if it is."""
        if self._claims.guidance.lemmas[name].is_implied:
            return None
        for number, goal in enumerate(transition.goals):
            if goal.invariant != name or goal.violated == FALSE:
                continue
            if (key := (transition.step, number)) not in self._needed:
                right = self._original(transition.step)
                answers = self._answers(right, right.goals[number])
                self._needed[key] = next(n for n, one in enumerate(answers, 1) if one == "unsat")
            last = ""
            for last in islice(self._answers(transition, goal), self._needed[key] + 1):
                if last in ("unsat", REFUTED):
                    break
            if last != "unsat":
                return REFUTED if last == REFUTED else GAVE_UP
        return None

    def _answers(self, transition: Transition, goal: InvariantGoal) -> Iterator[str]:
        """Yield the solver's answer in each attempt.  A model refutes only a whole question."""
        theory = transition.theory
        known = lemma_premise_formulas(
            transition, goal.invariant, self._claims.guidance.lemmas[goal.invariant]
        )
        for seed, (is_focused, steps) in enumerate(LEMMA_ATTEMPTS):
            formulas = dict.fromkeys(theory.goal_with_axioms(goal.violated, known, is_focused))
            digest = _digest(list(formulas))
            if digest in self._proved:
                yield "unsat"
                return
            answer = check_satisfiability(theory.script(formulas), steps, seed)
            if answer == "unsat":
                self._proved.add(digest)
            yield REFUTED if answer == "sat" and not is_focused else answer


def _settled(system: ClusterModel, step: StepKind) -> Transition:
    """Translate a step.  A wrong variable may join two sorts, and then one pass is not enough."""
    while True:
        version = system.sorts.version
        try:
            transition = Transition(system, step)
        except Untranslatable:
            if version == system.sorts.version:
                raise
            continue
        if version == system.sorts.version:
            return transition


def _digest(formulas: Sequence[Term]) -> int:
    """Return a hash of some formulas that ignores the numbers of their symbols."""
    parts, numbers = re.split(r"\b([fv]\d+)\b", "".join(one.text for one in formulas)), {}
    return hash((*parts[::2], *(numbers.setdefault(one, len(numbers)) for one in parts[1::2])))


# ------------------------------------------------------------------ the runs


_world = cache(lambda name: world(f"multipaxos:{name}"))


def _with(mutant: Mutant, cluster: SimulatedCluster) -> SimulatedCluster:
    programs = {id(one.program): one.program for one in cluster.members}
    for key, program in programs.items():
        if any(one.name == "vote_pages_end" for one in program.collections):
            programs[key] = mutant.planted(program)
    members = tuple(replace(one, program=programs[id(one.program)]) for one in cluster.members)
    return replace(cluster, members=members)


def harm(mutant: Mutant) -> tuple[str, str]:
    """Return what the runs of a mutant show, and the properties that break."""
    clusters = {name: _with(mutant, _world(name)) for name in {WORLDS[made] for made, _ in RUNS}}
    broken: set[str] = set()
    for made, seed in RUNS:
        broken |= made(clusters[WORLDS[made]]).broken(seed)
        if broken & SAFETY:
            return UNSAFE, f"{', '.join(sorted(broken & SAFETY))} in {made.__name__}, seed {seed}"
    return STUCK if broken else HARMLESS, ", ".join(sorted(broken))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--mutants", type=int, default=200)
    parser.add_argument("--record", type=Path, default=Path("build/log-mutants.jsonl"))
    options = parser.parse_args()
    options.record.parent.mkdir(parents=True, exist_ok=True)
    options.record.touch()
    recorded = {one["wrong"]: one for one in map(json.loads, options.record.open())}
    proofs, counts = Proofs(), Counter()
    for number, mutant in enumerate(islice(mutants(), options.mutants)):
        right, wrong = map(rule_text, mutant)
        if wrong not in recorded:
            outcome, detail = proofs.failure(mutant) or harm(mutant)
            recorded[wrong] = {"outcome": outcome, "detail": detail, "right": right, "wrong": wrong}
            with options.record.open("a") as record:
                print(json.dumps(recorded[wrong]), file=record)
        counts[recorded[wrong]["outcome"]] += 1
        print(number, "{outcome} ({detail}): {wrong}".format(**recorded[wrong]), flush=True)
    for outcome, count in counts.most_common():
        print(f"{count:4} {outcome}")
    return int(UNSAFE in counts)


if __name__ == "__main__":
    raise SystemExit(main())
