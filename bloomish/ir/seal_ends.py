"""The inputs with which clients end a seal that `coordinate` has inserted."""

import re

from bloomish.ir.nodes import Collection, Program

IGNORED_END = (
    "a row of %s has no effect: no rule waits for that end, so reads get the rows so far\n"
    '  help: leave the insert out. To wait for the end, write `assume("finite", ...)` about the '
    'input, or declare the output `final=True`. If the program has `assume("ends", ...)`, insert '
    "into that input instead"
)


def is_inserted_end(collection: Collection) -> bool:
    """Return whether a collection is such an input, and no class of the user declares it."""
    is_end = collection.kind == "input" and re.fullmatch(r"seal\d*\.end", collection.name)
    return bool(is_end) and not collection.span.file


def ignored_ends(program: Program) -> frozenset[str]:
    """Return those that no seal reads.  They remain for the clients of release 0.10.0."""
    used = {line.collection for line in program.assumptions if line.kind == "ends"}
    return frozenset(one.name for one in program.collections if is_inserted_end(one)) - used
