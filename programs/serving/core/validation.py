"""Remembers which invariants no stored row violates.

A call is refused only for a new violation. To learn whether a violation is new, the call may have
to compare many stored rows. It skips that work if the invariant is *validated*: it once had no rows
because its tables were empty, and each write since then has been checked.

The runtime ends that state when rows change without a check, by a migration or an edited import.
"""

from bloomish import Program, _, const, notin, scratch, table, variables
from bloomish.programs.serving.core.rounds import Rounds

digest, name = variables("digest name")


class Validation(Program):
    # --- provides

    # The invariant with this definition has no rows in the base.
    validated_digest = table(invariant=str, digest=str, durable=True)
    # In a round: an invariant of this version that is not validated.
    unvalidated_digest = scratch(invariant=str, digest=str)

    # --- accepts

    invariant_digest = const(invariant=str, digest=str)     # a hash of an invariant's definition
    vacuous_digest = scratch(invariant=str, digest=str)     # its tables are empty before this round


class ValidationRules(Rounds, Validation):
    BASE = (Validation.validated_digest,)

    Validation.unvalidated_digest(name, digest) <= (
        Rounds.round_end(_) & Validation.invariant_digest(name, digest)
        & notin(Validation.validated_digest(name, digest))
    )
    Validation.validated_digest <+ Validation.vacuous_digest
    # This version does not check the invariants of other versions.
    Validation.validated_digest(name, digest) <- (
        Rounds.round_end(_) & Validation.validated_digest(name, digest)
        & notin(Validation.invariant_digest(name, digest))
    )
