"""The report on a service: its plan, with a counterexample and fixes for what is ordered."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from itertools import islice

from bloomish import ir
from bloomish.analysis.services.bounds import asked_for
from bloomish.analysis.services.causes import cause_of
from bloomish.analysis.services.compiler.scans import scans
from bloomish.analysis.services.explanation import Explained, Explanation, Witness
from bloomish.analysis.services.fixes import COST, Fixes
from bloomish.analysis.services.partitioned import explained
from bloomish.analysis.services.plan import BREAKS, Plan, plan_of
from bloomish.analysis.services.prover import Prover, Question
from bloomish.analysis.services.stale import stale_writes
from bloomish.analysis.services.task_keys import unstable_keys
from bloomish.checks.lattice_elements import Elements
from bloomish.ir.service import REFUSE, Written, part
from bloomish.ir.walk import mentions
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.explain.replay import Replay
from bloomish.runtime.simulation.explain.search import confirmed
from bloomish.runtime.simulation.services.machine import Machine

QUESTIONS = 3
"""For how many questions about one operation a counterexample is sought."""


def explain(service: Compiled) -> Explained:
    """Return the class of each operation, and why.  Raise BloomishError for an outdated plan."""
    written = Written(service.program)
    if written.service.partition is not None:
        return explained(written)
    prover = Prover(written)
    plan = plan_of(service, prover)
    explainer = _Explainer(service, prover, plan)
    operations = []
    for operation in prover.written.operations.values():
        one = explainer.explanation(operation)
        more = (*scans(prover.written, operation), *unstable_keys(prover.written, operation))
        operations.append(replace(one, notes=(*one.notes, *more)))
    return Explained(service.program, tuple(operations), plan.file)


class _Explainer:
    def __init__(self, service: Compiled, prover: Prover, plan: Plan) -> None:
        self.prover, self.plan = prover, plan
        self.machine = Machine(service.program, service.externals)
        self.elements = Elements(self.machine.values)
        self.timed = frozenset(filter(self._reads_the_time, prover.calls))
        self._witness = cache(self._sought)

    def _reads_the_time(self, name: str) -> bool:
        """Return whether the rules of an operation do more with the time than to store it."""
        faults = self.prover.stamps.faults(name)
        due = self.prover.footprints.rules.get(f"{name}.due", ())
        return any(mentions(rule, ir.Now) for rule in (*due, *(rule for rule, _, _ in faults)))

    def explanation(self, operation: ir.Operation) -> Explanation:
        name, span = operation.name, self.prover.written.collections[operation.name].span
        if operation.kind == "query":
            return Explanation(operation, "query", "answered at once, from its replica", span)
        plain = Explanation(operation, *self.plan.decisions[name], span)
        if plain.word == "escrow":
            return replace(plain, notes=(f"without rights it uses the log; {COST}",))
        if plain.word == "free" or operation.kind != "operation":
            return plain
        prover = self.prover
        if prover.lowers(name, asked_for(prover.written)):
            prover = prover.with_escrow()  # the bound is not what needs the order
        fixes = Fixes(prover, self.plan.free)
        proposed = (*fixes.of(operation), *fixes.escrow(operation))
        found = replace(plain, fixes=proposed, notes=tuple(fixes.notes(name)))
        if not (operation.ordered and proposed):
            found = self._with_obstacle(found, prover)
        return found if proposed else replace(found, advice=fixes.advice(found))

    def _with_obstacle(self, found: Explanation, prover: Prover) -> Explanation:
        """Add what keeps an operation from being free, whatever its declaration says."""
        name = found.operation.name
        for table in stale_writes(prover.written, name):
            return replace(found, rule=prover.footprints.of(name).changes[table][0].rule)
        if prover.never_succeeds(name):
            rules = prover.written.rules_of(name)
            refusals = [rule for rule in rules if rule.head == part(name, REFUSE)]
            invariants = prover.footprints.of(name).invariants
            return replace(found, rules=tuple(refusals or rules), invariants=invariants)
        questions = [one.question for one in islice(prover.obstacles(name), QUESTIONS)]
        for question in questions:
            if witness := self._witness(prover, question.canonical()):
                breaks = BREAKS[question.condition].format(other=question.other)
                reason = found.reason if found.operation.ordered else breaks
                witness = replace(witness, condition=question.condition)
                return _with_cause(replace(found, reason=reason, witness=witness), prover, question)
        for rule, _, _ in self.prover.stamps.faults(name):
            return replace(found, rule=rule)
        return _with_cause(found, prover, questions[0]) if questions else found

    def _sought(self, prover: Prover, question: Question) -> Witness | None:
        replay = Replay(self.machine, question.condition, self.timed)
        examples = prover.examples(question, lambda type_: self.elements.small(type_)[-1])
        found = confirmed(self.machine, question.operation, question.other, examples, replay.story)
        if found is None:
            return None
        return Witness(
            question.condition,
            tuple(replay.rows(self.machine.state(found.state))),
            (replay.call_text(found, found.g), replay.call_text(found, found.f)),
            replay.story(found),
            replay.refusal(found),
        )


def _with_cause(one: Explanation, prover: Prover, question: Question) -> Explanation:
    cause = cause_of(prover.footprints, question, one.witness.refusal if one.witness else None)
    unknown = () if one.witness else cause.unknown
    return replace(
        one, other=question.other, rules=cause.rules, invariants=cause.invariants, unknown=unknown
    )
