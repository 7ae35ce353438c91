"""The nodes of the IR behave like the dataclasses of the standard library."""

import copy
import inspect
import itertools
import pickle
from dataclasses import FrozenInstanceError, dataclass, field, replace

import pytest

from bloomish.ir.frozen_dataclasses import frozen


def defined(decorator):
    class Node:
        name: str
        size: int = 1
        doc: str = field(default="", compare=False)
        secret: int = field(default=0, repr=False)
        last: int = field(default=2, kw_only=True)

    Node.__qualname__ = "Node"
    return decorator(Node)


Node, Standard = defined(frozen), defined(dataclass(frozen=True, slots=True))
CHANGES = [{}, {"name": "b"}, {"size": 2}, {"doc": "text"}, {"secret": 1}, {"last": 3}]


def test_it_is_created_compared_hashed_and_shown_in_the_same_way():
    def parameters(cls):
        return [(p.name, p.kind, p.default) for p in inspect.signature(cls).parameters.values()]

    assert parameters(Node) == parameters(Standard)
    assert Node.__match_args__ == Standard.__match_args__
    for pair in itertools.product(CHANGES, repeat=2):
        (a, b), (x, y) = ([replace(cls("a"), **one) for one in pair] for cls in (Node, Standard))
        assert (a == b, hash(a), repr(a)) == (x == y, hash(x), repr(x))
        assert a != x


def test_a_copy_has_all_fields_and_none_can_change():
    node = Node("a", 2, "text", 3, last=4)
    for again in (pickle.loads(pickle.dumps(node)), copy.deepcopy(node)):
        assert (again, again.doc) == (node, "text")
    with pytest.raises(FrozenInstanceError):
        node.size = 3
    with pytest.raises(FrozenInstanceError):
        del node.size
