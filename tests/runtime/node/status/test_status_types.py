"""The statuses of real nodes, and those of earlier releases, are what `Status` declares."""

from collections.abc import Mapping, Sequence
from types import NoneType, UnionType
from typing import Union, get_args, get_origin, get_type_hints, is_typeddict

import pytest

from bloomish.runtime.network.node_status import Status
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_large_backups import SHELF, THREE


def mismatches(value, declared, path="status"):
    """Yield the path of each part of a value that does not have its declared type."""
    origin, inner = get_origin(declared), get_args(declared)
    if origin in (Union, UnionType):
        yield from min(([*mismatches(value, one, path)] for one in inner), key=len)
    elif is_typeddict(declared) and isinstance(value, dict):
        types = get_type_hints(declared)
        wrong = (value.keys() - types) | (declared.__required_keys__ - value.keys())
        yield from (f"{path}.{key}" for key in wrong)
        for key in value.keys() & types:
            yield from mismatches(value[key], types[key], f"{path}.{key}")
    elif origin in (Mapping, dict) and isinstance(value, dict):
        for key, one in value.items():
            yield from mismatches(one, inner[1], f"{path}.{key}")
    elif origin in (Sequence, list, tuple) and isinstance(value, (list, tuple)):
        for place, one in enumerate(value):
            yield from mismatches(one, inner[place if origin is tuple else 0], f"{path}[{place}]")
    elif type(value) not in {float: (float, int), None: (NoneType,)}.get(declared, (declared,)):
        yield path


@pytest.mark.slow
def test_a_replica_reports_the_declared_keys_and_types(tmp_path):
    with site_of(tmp_path, SHELF, *THREE) as site:
        node = site.nodes[THREE[0]]
        status = node.status() | {"traffic": node.traffic()}
    assert type(status) is dict and status["logs"] and status["service"]
    assert [*mismatches(status, Status)] == []
    wrong = status | {"tick": "7", "logs": [status["logs"][0] | {"colour": "red"}]}
    assert sorted(mismatches(wrong, Status)) == ["status.logs[0].colour", "status.tick"]
