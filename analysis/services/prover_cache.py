"""Caches the answers to questions about operations, by the rules that each question reads.

So an edit to one operation repeats only the questions about that operation.
"""

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import cache, cached_property
from hashlib import blake2b
from typing import Any

from bloomish.analysis.cache_folder import cache_folder
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.logic.solver_cache_file import answer_file
from bloomish.analysis.result_cache import bloomish_source_fingerprint
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.analysis.services.solver_budget import has_solver_budget
from bloomish.ir.json import to_json
from bloomish.ir.walk import atoms_of


class AnswerCache:
    """The cached answers about one service.  `shared` is whatever else every answer depends on."""

    def __init__(self, footprints: Footprints, shared: object) -> None:
        self._footprints = footprints
        self._shared = shared
        self._read_by = cache(self._digest_of_operation)

    def get_or_compute(
        self, question: str, operations: Sequence[str], find_out: Callable[[], Any]
    ) -> Any:
        """Return the answer to a question about some operations, in its JSON form.

        Within a budget of steps, no answer is cached, because the budget must pay for each one.
        """
        if has_solver_budget():
            return find_out()
        digest = _digest(
            question, self._invariants_and_declarations_digest, *map(self._read_by, operations)
        )
        file = answer_file(cache_folder() / "questions.txt", r".*\]")
        line = file.get_or_compute(digest, lambda: json.dumps([find_out()]))
        try:
            return json.loads(line)[0]
        except ValueError:  # the file is damaged
            return find_out()

    @cached_property
    def _invariants_and_declarations_digest(self) -> str:
        """A digest of the invariants, which define the legal states, and of the declarations."""
        footprints = self._footprints
        program = footprints.written.program
        service = footprints.written.service
        minted = sorted((place, sorted(prefixes)) for place, prefixes in footprints.minted.items())
        declared = (service.counters, service.stale, program.functions, program.lattices)
        return _digest(
            bloomish_source_fingerprint(),
            solver_version(),
            repr((self._shared, minted, footprints.invariants)),
            to_json(declared, spans=False),
            self._collection_definitions(footprints.written.invariants),
        )

    def _digest_of_operation(self, name: str) -> str:
        written = self._footprints.written
        operation = written.operations[name]
        rules = written.operation_rules(name)
        parts = (candidate for candidate in written.collections if candidate.startswith(f"{name}."))
        read = (atom.collection for rule in rules for atom in atoms_of(rule))
        names = (name, *parts, *read, *(rule.head for rule in rules))
        nameless = tuple(replace(rule, name="", origin="") for rule in rules)
        own = to_json((replace(operation, rules=()), nameless), spans=False)
        return _digest(own, self._collection_definitions(names))

    def _collection_definitions(self, collections: Iterable[str]) -> str:
        """Return the declarations, rules and facts of some collections, and of all below them."""
        footprints = self._footprints
        written = footprints.written
        names = sorted(frozenset[str]().union(*map(footprints.below, collections)))
        rules = (rule for name in names for rule in footprints.rules[name])
        data = (
            tuple(written.collections[name] for name in names),
            tuple(replace(rule, name="", origin="") for rule in rules),
            tuple(facts for facts in written.program.facts if facts.collection in names),
        )
        return to_json(data, spans=False)


def _digest(*texts: str) -> str:
    return blake2b("\n".join(texts).encode(), digest_size=16).hexdigest()
