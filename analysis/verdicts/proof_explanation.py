"""A proof as the numbered steps that `check --explain` prints."""

from collections.abc import Iterable
from dataclasses import replace

from bloomish.analysis.check_result import ProofStep
from bloomish.analysis.proofs.kernel import Claim, Theorem


def proof_steps(theorems: Iterable[Theorem]) -> tuple[ProofStep, ...]:
    """Return the steps behind some theorems, each after its premises.

    Steps of one kind with the same premises become one, which names all their collections.
    """
    steps: list[ProofStep] = []
    numbers: dict[Claim, int] = {}
    alike: dict[tuple[object, tuple[int, ...]], int] = {}

    def numbered(theorem: Theorem) -> int:
        claim = theorem.claim
        step = theorem.step
        assert isinstance(claim, Claim) and step is not None
        if claim not in numbers:
            claims = [premise for premise in theorem.premises if premise.step is not None]
            premises = tuple(sorted({*map(numbered, claims)}))
            number = numbers[claim] = alike.setdefault((step, premises), len(steps) + 1)
            if number > len(steps):
                name = step.__name__.replace("_", " ")
                statement = step.__doc__ or "\n"
                fact = claim.fact.name.replace("_", " ")
                steps.append(ProofStep(fact, (), name, statement.splitlines()[0], premises))
            known = steps[number - 1]
            steps[number - 1] = replace(
                known,
                collections=tuple(dict.fromkeys((*known.collections, claim.place.name))),
                questions=known.questions + len(theorem.premises) - len(claims),
            )
        return numbers[claim]

    for theorem in theorems:
        numbered(theorem)
    return tuple(steps)
