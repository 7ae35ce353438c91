"""What claims can tell the prover: premises of lemmas, contracts of functions, and what to ignore.

A contract is assumed, after generated calls have tested it.  All other guidance only decides
whether a proof is found.  It cannot make a false claim provable.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from graphlib import CycleError, TopologicalSorter
from random import Random
from typing import Any, NamedTuple, Self

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import type_text
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.notation import class_body_scope
from bloomish.notation.collections import Collection
from bloomish.notation.column_types import column_type
from bloomish.notation.declarations import invariant
from bloomish.notation.program import Program
from bloomish.notation.source_locations import fail, span_of_frame, trailing_comment, user_frame
from bloomish.notation.user_functions import Function

Examples = Callable[[Random], Sequence[Any]]
"""Returns random arguments for one call of a function."""


class Claims(Program):
    """The base of a class with the invariants of a cluster: see `Cluster.claiming`."""

    _bloomish_claims = True


def require_claims_scope(what: str) -> class_body_scope.Scope:
    """Return the class body that is running, which must be one of claims."""
    body = class_body_scope.require_scope(what)
    if not any(issubclass(base, Claims) for base in body.bases):
        fail(
            "CLA01",
            f"{what} is about a whole cluster, but this class is the program of one node",
            "write it in a class of its own: `class Safety(Claims):`",
        )
    return body


def chain_carrier(type_: ir.Type) -> ir.Type | None:
    """Return the plain type of a totally ordered lattice's values; None for any other type."""
    match type_:
        case ir.Lattice("Max" | "Min", (inner,)) if not isinstance(inner, ir.Lattice):
            return inner
        case ir.Lattice("Bool"):
            return ir.Plain("bool")
        case ir.Lattice("Lex", (version, value)):
            first, second = chain_carrier(version), chain_carrier(value)
            return ir.TupleOf((first, second)) if first and second else None
    return None


def unmerged_column_type(type_: ir.Type) -> ir.Type:
    """Return a column's type in the history that claims see, where lattice values do not merge."""
    return (chain_carrier(type_) or ir.Plain("Any")) if isinstance(type_, ir.Lattice) else type_


class Premises(NamedTuple):
    """The invariants that the proof of a lemma may use."""

    before: tuple[str, ...] = ()
    """The invariants that are assumed to hold before the step, as the lemma itself is."""
    after: tuple[str, ...] = ()
    """The invariants that are assumed to hold after the step, where the lemma must be proved."""
    is_implied: bool = False
    """Whether the lemma follows from `after` in every state, whatever the step was."""


class Lemma(Collection):
    """An invariant whose proof uses only the invariants that it names."""

    __slots__ = ("_premises",)
    _premises: Premises

    def using(self, before: str = "", *, after: str = "") -> Self:
        """Prove that each step keeps the lemma, if these invariants hold before and after it."""
        self._premises = Premises(_parse_premise_names(before), _parse_premise_names(after))
        return self

    def implied_by(self, invariants: str) -> Self:
        """Prove that the lemma holds in every state in which these invariants hold."""
        self._premises = Premises((), _parse_premise_names(invariants), is_implied=True)
        return self


class Contract(Collection):
    """A collection of the claims whose rows would be wrong results of functions."""

    __slots__ = ()


class Calls(Collection):
    """A collection of the claims with the arguments and the results of a function."""

    __slots__ = ("_examples", "_function")
    _examples: Examples | None
    _function: Function


def _parse_premise_names(text: Any) -> tuple[str, ...]:
    if not isinstance(text, str):
        fail("CLA07", f"premises are names in one text, not {text!r}", 'write `using("one other")`')
    return tuple(text.split())


def lemma(*args: Any, **columns: Any) -> Lemma:
    """Declare an invariant that names its premises, with `.using(...)` or `.implied_by(...)`."""
    require_claims_scope("`lemma`")
    declared = invariant(*args, **columns)
    made = Lemma(declared._data, lattices=declared._lattices)
    return made.using()


def contract(*args: Any, **columns: Any) -> Collection:
    """Declare what functions never return.  Its rules read `calls`, and `prove` tests them."""
    require_claims_scope("`contract`")
    declared = invariant(*args, **columns)
    return Contract(declared._data, lattices=declared._lattices)


def calls(function: Any, *, examples: Examples | None = None) -> Collection:
    """Show the calls of a function to contracts: a column for each argument, then the result.

    The prover then knows of the function only its contracts, and that it is deterministic.

    The contracts are tested on arguments of the declared types.  If these types say too little,
    give `examples`: a Python function that takes a `random.Random`, and returns the arguments of
    one call.
    """
    require_claims_scope("`calls`")
    if not isinstance(function, Function):
        fail("CLA07", f"`calls` takes a `@function`, not {function!r}", "write `calls(majority)`")
    if not (examples is None or callable(examples)):
        fail(
            "CLA07",
            f"`examples` takes a function, not {examples!r}",
            "write `examples=lambda chance: (chance.randrange(9),)`",
        )
    declared = function._decl
    frame = user_frame()
    names = (*(f"argument_{place}" for place in range(len(declared.params))), "result")
    types = map(unmerged_column_type, (*declared.params, declared.result))
    columns = tuple(map(ir.Column, names, types))
    shown = Calls(
        ir.Collection("", "input", columns, doc=trailing_comment(frame), span=span_of_frame(frame))
    )
    shown._function = function
    shown._examples = examples
    return shown


def opaque(*types: Any) -> None:
    """Let the prover treat values of these record and set types as atomic, without their parts."""
    body = require_claims_scope("`opaque`")
    for type_ in map(column_type, types):
        is_set = isinstance(type_, ir.Lattice) and type_.name == "SetUnion" and not has_any(type_)
        if not (is_set or isinstance(type_, ir.TupleOf) and type_.items):
            fail(
                "CLA07",
                f"`opaque` takes records, and sets without `Any`, not {type_text(type_)}",
                "write `opaque(Ballot, SetUnion(Address))`",
            )
        body.statements.hints.append(type_)


def arbitrary(*collections: Any) -> None:
    """Let the prover ignore the rules of these collections: a proof holds for any rows in them."""
    body = require_claims_scope("`arbitrary`")
    for collection in collections:
        if not isinstance(collection, Collection) or collection.kind not in ("scratch", "table"):
            fail(
                "CLA07",
                f"`arbitrary` takes scratches and tables of the nodes, not `{collection!r}`",
                "write `arbitrary(Node.suspect)`",
            )
        body.statements.hints.append(collection)


class ContractedFunction(NamedTuple):
    """A function that contracts make statements about."""

    declared: ir.FunctionDecl
    python: Callable[..., Any]
    examples: Examples | None = None


@dataclass(frozen=True)
class ProofHints:
    """The lemmas, contracts and hints that the claims about one cluster give the prover."""

    lemmas: Mapping[str, Premises] = field(default_factory=dict)
    contracts: tuple[str, ...] = ()
    calls: Mapping[str, ContractedFunction] = field(default_factory=dict)
    opaque: frozenset[ir.Type] = frozenset()
    arbitrary: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """Maps each role to the collections whose rules the prover ignores: see `arbitrary()`."""


def collect_proof_hints(
    bodies: Sequence[class_body_scope.Scope], roles: Mapping[str, Sequence[class_body_scope.Scope]]
) -> ProofHints:
    """Return the guidance in the class bodies of claims, given the class bodies of each role."""
    declared = [declaration for body in bodies for declaration in body.statements.declared]
    hints = [hint for body in bodies for hint in body.statements.hints]
    ignored = [hint for hint in hints if isinstance(hint, Collection)]
    guidance = ProofHints(
        {
            declaration.name: declaration._premises
            for declaration in declared
            if isinstance(declaration, Lemma)
        },
        tuple(declaration.name for declaration in declared if isinstance(declaration, Contract)),
        {
            declaration.name: ContractedFunction(
                declaration._function._decl,
                declaration._function.__wrapped__,
                declaration._examples,
            )
            for declaration in declared
            if isinstance(declaration, Calls)
        },
        frozenset(hint for hint in hints if not isinstance(hint, Collection)),
    )
    arbitrary = {
        role: frozenset(collection.name for collection in ignored if collection._root in own)
        for role, own in roles.items()
    }
    return replace(guidance, arbitrary=arbitrary)


def proof_hint_errors(
    guidance: ProofHints,
    program: ir.Program,
    invariants: Sequence[str],
    behind: Callable[[str], Sequence[str]],
) -> Iterator[ProgramError]:
    """Yield the errors in guidance.  `behind(name)` lists a collection and its dependencies."""
    collections = {collection.name: collection for collection in program.collections}

    def error(name: str, what: str, fix: str) -> ProgramError:
        return ProgramError(collections[name].span, what, fix, code="CLA07")

    for name, premises in guidance.lemmas.items():
        for premise in (*premises.before, *premises.after):
            if premise not in invariants:
                what = f"`{name}` names the premise `{premise}`, which is no invariant"
                yield error(name, what, "name lemmas and invariants of the same claims")
    try:
        dependencies = {name: premises.after for name, premises in guidance.lemmas.items()}
        TopologicalSorter(dependencies).prepare()
    except CycleError as cycle:
        names = cycle.args[1]
        what = f"lemmas rest on each other in one state: {', '.join(names)}"
        yield error(names[0], what, "use one of them only before the step")
    shown: dict[Callable[..., Any], str] = {}
    for name, called in guidance.calls.items():
        if shown.setdefault(called.python, name) != name:
            what = f"the calls of `{called.declared.name}` are shown twice"
            yield error(name, what, f"use `{shown[called.python]}`")
    for name in guidance.contracts:
        for read in behind(name)[1:]:
            if read not in guidance.calls and collections[read].kind not in ("scratch", "const"):
                what = f"the contract `{name}` reads `{read}`, but it may only speak of calls"
                yield error(name, what, "make it an `invariant`, so that it is proved")
    for name, collection in collections.items():
        if collection.kind in ("invariant", "table") and name not in guidance.contracts:
            for read in guidance.calls.keys() & behind(name):
                what = f"`{name}` reads `{read}`, but only contracts see calls"
                yield error(name, what, "call the function in the rule")
