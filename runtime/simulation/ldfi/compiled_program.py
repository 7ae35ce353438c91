"""Prepares a Dedalus program for many runs: compiles its rules and puts them in order."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from bloomish import ir
from bloomish.checks.stratification import compute_strata
from bloomish.readers.dedalus.translate import is_arrival_rule, is_clock_rule
from bloomish.runtime.simulation.ldfi.rule_compiler import CompiledRule, Row, compile_rule


@dataclass(frozen=True, slots=True)
class Stratum:
    """Rules that depend on each other, and run together until nothing new is derived."""

    rules: tuple[CompiledRule, ...]
    recursive: bool


@dataclass(frozen=True, slots=True)
class CompiledProgram:
    """The compiled rules of a program by kind, and its facts."""

    program: ir.Program
    strata: tuple[Stratum, ...]
    """The deductive rules, which derive rows for the same tick."""
    inductive: tuple[CompiledRule, ...]
    """The `@next` rules, which derive rows for the next tick."""
    asynchronous: tuple[CompiledRule, ...]
    """The `@async` rules, which send rows."""
    facts: dict[int, dict[str, dict[Row, None]]]
    """The facts of each tick, by collection."""
    rosters: tuple[str, ...]
    reads_crash: bool
    """Does a rule read `crash(Observer, Node, Time)`?"""
    reads_clock: bool

    @property
    def rules(self) -> Iterable[CompiledRule]:
        for stratum in self.strata:
            yield from stratum.rules
        yield from self.inductive
        yield from self.asynchronous


def derived_collection(rule: ir.Rule) -> str:
    """Return the collection that a rule derives; for a send, the one at the receiver."""
    return rule.head.removesuffix("@async") if rule.op == "<~" else rule.head


def compile_program(program: ir.Program) -> CompiledProgram:
    """Compile the rules; raise ProgramError if the program contradicts itself.

    In the IR, an `@async` rule sends on a hidden channel, and another rule copies the rows of the
    channel into the collection.  Here this is one step: a row that is sent at t is in the
    collection at t + 1.
    """
    kinds = {collection.name: collection.kind for collection in program.collections}
    compiled = [
        compile_rule(rule)
        for rule in program.rules
        if not (is_arrival_rule(rule) or is_clock_rule(rule))
    ]
    facts: dict[int, dict[str, dict[Row, None]]] = {}
    for fact in program.facts:
        at = facts.setdefault(fact.at or 1, {})
        at.setdefault(fact.collection, {}).update(dict.fromkeys(fact.rows))
    atoms = [part for rule in compiled for part in rule.rule.body if isinstance(part, ir.Atom)]
    provided = {rule.head for rule in program.rules if is_clock_rule(rule)}
    return CompiledProgram(
        program,
        tuple(_stratify_rules(program, [rule for rule in compiled if rule.rule.op == "<="])),
        tuple(rule for rule in compiled if rule.rule.op == "<+"),
        tuple(rule for rule in compiled if rule.rule.op == "<~"),
        facts,
        tuple(name for name, kind in kinds.items() if kind == "roster"),
        kinds.get(ir.CRASH) == "const" and any(atom.collection == ir.CRASH for atom in atoms),
        ir.CLOCK in provided,
    )


def _stratify_rules(program: ir.Program, rules: Sequence[CompiledRule]) -> Iterator[Stratum]:
    """Yield the rules of one tick in the order in which they must run."""
    for group in compute_strata(program):
        inside = tuple(rule for rule in rules if rule.rule.head in group)
        recursive = any(atom.collection in group for rule in inside for atom in rule.positive)
        if inside:
            yield Stratum(inside, recursive)
