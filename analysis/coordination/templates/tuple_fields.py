"""Names for the items of the tuples that templates read.

Stores hold these tuples and the rules that read them, so no position may change.  A position counts
the row as one item: `template_instantiation.py` shifts it by the columns of the user's collection.
"""

from bloomish import Any, field
from bloomish.notation.internal import Term


def _item(tuple_: Term, position: int, type_: object) -> Term:
    item: Term = field(tuple_, position, type_)
    return item


# ---------------------- a command, a bundled row, or a row of a snapshot: (label, row, receivers)


def label_of(labelled: Term) -> Term:
    """Return the name of the collection whose row a tuple carries."""
    return _item(labelled, 0, str)


def row_of(labelled: Term) -> Term:
    return _item(labelled, 1, Any)


def receivers_of(command: Term) -> Term:
    """Return the nodes of a command that is for only some replicas."""
    return _item(command, 2, Any)


# ---------------------- the stamp of a command: (label, time, seed), without the items in between


def time_of(command: Term) -> Term:
    return _item(command, 1, float)


def seed_of(command: Term) -> Term:
    return _item(command, 2, float)


# ---------------------- a part of a transaction: (node, label, values, lock)


def label_of_part(part: Term) -> Term:
    return _item(part, 1, str)


def values_of_part(part: Term) -> Term:
    """Return the row of a part, as one tuple."""
    return _item(part, 2, Any)


def lock_of_part(part: Term) -> Term:
    return _item(part, 3, Any)
