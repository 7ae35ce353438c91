"""What a lattice value adds to an earlier one: the *delta* of a delta-state CRDT.

See "Efficient Synchronization of State-based CRDTs" (Enes et al., ICDE 2019).  The engine has the
same function in `values/lattice_increase.rs`.
"""

from typing import Any

from bloomish import ir
from bloomish.ir.sets import set_of
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import expand_named_lattice
from bloomish.lattices.merge_and_bottom import are_identical


def increase(type_: ir.Type, old: Any, new: Any) -> Any:
    """Return a part of `new` whose merge with `old` equals the merge of `new` with `old`.

    A value without known parts, such as that of a user's lattice, is returned whole.
    """
    match expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else None:
        case ir.Lattice("SetUnion" | "Antichain"):
            known = {*map(order_key, old)}
            return set_of(item for item in new if order_key(item) not in known)
        case ir.Lattice("MapUnion", (_, inner)):
            values = {order_key(key): value for key, value in old}
            pairs = []
            for key, value in new:
                if order_key(key) not in values:
                    pairs.append((key, value))
                elif not are_identical(before := values[order_key(key)], value):
                    pairs.append((key, increase(inner, before, value)))
            return tuple(pairs)
        case ir.Lattice("Pair", parts):
            return tuple(map(increase, parts, old, new))
        case ir.Lattice("Lex", (_, inner)) if old and new and are_identical(old[0], new[0]):
            return new[0], increase(inner, old[1], new[1])
    return new
