"""Tests the contracts of functions on generated arguments, before a proof assumes them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from random import Random
from types import CodeType
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.json_documents import EXAMPLES
from bloomish.ir.scalars import TABLE
from bloomish.ir.text import value_text
from bloomish.ir.walk import atoms_of
from bloomish.lattices.builtin_lattice_types import expand_named_lattice
from bloomish.lattices.records_and_enums import wrap_with_record_conversion
from bloomish.lattices.values import Values
from bloomish.notation.claims import CompiledClaims
from bloomish.notation.prover_hints import ContractedFunction
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator

ROUNDS = 300
"""How many sets of calls are tried.  The first set is empty, and the last has five calls of each
function.
"""
SHORT = range(6)
"""The lengths of a list, set or map inside another value."""
LENGTHS = (*SHORT, *SHORT, *range(6, 14))
"""The lengths of a list, set or map that is a whole argument."""
SHOWN = 500
"""How many characters of a value an error shows."""
Pools = Mapping[str, Sequence[Any]]
"""Values of each plain type."""
PLAIN: Pools = {
    "int": (*range(-2, 9), *range(4), 100, 1000),
    "float": (-1.5, 0.0, 1.0, 2.5, 1e9),
    "bool": (False, True),
    "str": ("", "a", "b", "ab", "é"),
    "Address": ("", "a-0", "a-1", "b-0"),
    "bytes": (b"", b"a", b"\xff"),
    "Json": EXAMPLES,
    **{scalar.name: tuple(map(scalar.example, range(1, 4))) for scalar in TABLE},
}


def check_contracts(claims: CompiledClaims) -> None:
    """Raise ProgramError if generated calls violate a contract, or if no call could test one."""
    guidance = claims.guidance
    program = claims.source.program
    if not guidance.contracts:
        return
    needed = _collection_dependencies(program, guidance.contracts)
    rules = tuple(rule for rule in program.rules if rule.head in needed)
    evaluator = ReferenceEvaluator(replace(program, rules=rules), claims.source.externals)
    fresh = evaluator.snapshot()
    values = Values(program.lattices, claims.source.externals.lattices)
    shown = {name: called for name, called in guidance.calls.items() if name in needed}
    spans = {collection.name: collection.span for collection in program.collections}
    untested = set(shown)
    pools = _value_pools([called for called in shown.values() if not called.examples])
    for seed in range(ROUNDS):
        made = {
            name: _generate_calls(called, values, pools, seed) for name, called in shown.items()
        }
        untested -= {name for name, rows in made.items() if rows}
        evaluator.restore(fresh)
        for name, rows in made.items():
            evaluator.insert(name, rows)
        try:
            evaluator.tick()
        except TickFailed as failure:
            what = f"a contract cannot be evaluated: {failure.message}"
            fix = "a contract must have a value for all calls that return"
            raise ProgramError(failure.span, what, fix, code="CLA07") from None
        for name in filter(evaluator.contents, guidance.contracts):
            read = [
                source for source in _collection_dependencies(program, [name]) if source in made
            ]
            texts = (_call_text(shown[source], row) for source in read for row in made[source])
            what = f"the contract `{name}` is violated by the calls: {'; '.join(texts) or 'none'}"
            raise ProgramError(spans[name], what, "correct it, or the function", code="CLA07")
    for name in sorted(untested):
        what = f"no generated call of `{shown[name].declared.name}` returned, so nothing was tested"
        fix = "give its parameters exact types, or give `calls` valid `examples`"
        raise ProgramError(spans[name], what, fix, code="CLA07")


def _collection_dependencies(program: ir.Program, names: Sequence[str]) -> list[str]:
    """Return these collections, and all from which they are derived."""
    found = list(names)
    for head in found:
        read = (
            atom.collection
            for rule in program.rules
            if rule.head == head
            for atom in atoms_of(rule)
        )
        found += [name for name in dict.fromkeys(read) if name not in found]
    return found


def _call_text(called: ContractedFunction, row: Row) -> str:
    texts = map(value_text, row)
    *arguments, result = (text if len(text) <= SHOWN else f"{text[:SHOWN]}..." for text in texts)
    return f"{called.declared.name}({', '.join(arguments)}) = {result}"


def _value_pools(shown: Sequence[ContractedFunction]) -> Pools:
    """Return the values to try for each plain type.

    These are small values, plus the constants that the functions mention.
    """
    codes = [called.python.__code__ for called in shown]
    named = [
        called.python.__globals__.get(name)
        for called in shown
        for name in called.python.__code__.co_names
    ]
    for code in codes:
        named += code.co_consts
        codes += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    ints = [value + step for value in named if type(value) is int for step in (-1, 0, 1)]
    texts = [value for value in named if type(value) is str and len(value) < 20]
    return {**PLAIN, "int": (*PLAIN["int"], *ints), "str": (*PLAIN["str"], *texts)}


def _generate_calls(
    called: ContractedFunction, values: Values, pools: Pools, seed: int
) -> list[Row]:
    """Return some calls that do not raise.

    Functions with the same parameters get the same arguments.
    """
    declared = called.declared
    chance = Random(seed)
    rows = []
    function = wrap_with_record_conversion(called.python, declared.params, values.declared)
    for _ in range(min(seed, max(1, seed * 10 // ROUNDS - 4))):
        try:
            drawn = (
                (
                    _generate_value(param_type, chance, values, pools)
                    for param_type in declared.params
                )
                if called.examples is None
                else called.examples(chance)
            )
            arguments = [
                values.conform_value(*pair) for pair in zip(drawn, declared.params, strict=True)
            ]
            rows.append((*arguments, values.conform_value(function(*arguments), declared.result)))
        except Exception:  # a failed call stops its tick, so contracts ignore it
            continue
    return rows


def _generate_value(
    type_: ir.Type, rng: Random, values: Values, pools: Pools, is_outermost: bool = True
) -> Any:
    def example(inner: ir.Type) -> Any:
        return _generate_value(inner, rng, values, pools, is_outermost=False)

    lengths = LENGTHS if is_outermost else SHORT

    def several(inner: ir.Type) -> tuple[Any, ...]:
        return tuple(example(inner) for _ in range(rng.choice(lengths)))

    match type_:
        case ir.TupleOf(items):
            return tuple(map(example, items))
        case ir.Plain(choices=choices) if choices:
            return rng.choice(choices)
        case ir.Plain(name, of) if of is not None:
            return several(of) if name == "List" else rng.choice([None, example(of)])
        case ir.Plain("Any"):
            leaf = ir.Plain(rng.choice(["int", "str", "Address", "bool", "float"]))
            pair = ir.TupleOf((leaf, ir.Plain(rng.choice(["int", "str"]))))
            return rng.choice([None, example(leaf), example(pair), several(leaf), several(pair)])
        case ir.Plain(name):
            return rng.choice(pools[name])
    assert isinstance(type_, ir.Lattice)
    if type_.name in values.declared:
        return example(values.declared[type_.name].carrier)
    core = expand_named_lattice(type_)
    if core.name == "Bool":
        return example(ir.Plain("bool"))
    inner = core.args[0] if len(core.args) == 1 else ir.TupleOf(core.args)
    return several(inner) if core.name in ("SetUnion", "MapUnion", "Antichain") else example(inner)
