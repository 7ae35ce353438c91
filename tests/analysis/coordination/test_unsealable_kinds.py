"""A point of a kind that no seal settles gets a reason, whatever its kind is."""

import pytest

from bloomish import coordinate
from bloomish.analysis.coordination.seal.stream_producers import KINDS, OTHERS
from bloomish.analysis.points_of_order import PointKind
from tests.analysis.streams.generator import generated
from tests.runtime.simulation.coordinated.trials import cluster_in


def test_each_kind_is_sealed_or_has_a_reason():
    assert sorted([*KINDS, *OTHERS]) == sorted(kind.value for kind in PointKind)


@pytest.mark.slow
def test_a_stream_with_a_forgotten_row_behind_a_seal_gets_a_plan():
    text = generated(299911487).text.replace('"unread", least', '"forgets", least, table3')
    assert coordinate(cluster_in(text)).plan.insertions
