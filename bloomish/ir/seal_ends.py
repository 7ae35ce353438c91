"""The inputs with which clients end a seal that `coordinate` has inserted."""

import re

from bloomish.ir.nodes import Collection


def is_inserted_end(collection: Collection) -> bool:
    """Return whether a collection is such an input, and no class of the user declares it."""
    is_end = collection.kind == "input" and re.fullmatch(r"seal\d*\.end", collection.name)
    return bool(is_end) and not collection.span.file
