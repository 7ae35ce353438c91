"""Sweeps over many programs: a fixed sample always runs, and the rest are campaigns."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any
from zlib import crc32

import pytest

from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.targets.load import Target
from bloomish.targets.spec import TargetSpec


def sampled(
    items: Iterable[Any],
    one_in: int,
    always: Callable[[Any], bool] = lambda item: False,
    name: Callable[[Any], str] = str,
) -> list[Any]:
    """Return parameters of a test.  About `one_in` of them run always: their names decide which."""

    def parameter(item: Any) -> Any:
        chosen = always(item) or not crc32(name(item).encode()) % one_in
        return pytest.param(item, id=name(item), marks=() if chosen else pytest.mark.campaign)

    return [parameter(item) for item in items]


def simulated(deployed):
    """Return the nodes of a deployment."""
    return cluster_of_target(Target(TargetSpec(deployed.deployment.name), (), deployed), ())
