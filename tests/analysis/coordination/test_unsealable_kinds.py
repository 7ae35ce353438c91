"""A point of a kind that no seal settles gets a reason, whatever its kind is."""

from unittest.mock import MagicMock

import pytest

from bloomish.analysis.coordination.seal.stream_producers import KINDS, StreamAnalysis, Unsealable
from bloomish.analysis.points_of_order import PointKind


@pytest.mark.parametrize("kind", [kind.value for kind in PointKind if kind.value not in KINDS])
def test_each_other_kind_is_refused_with_a_reason(kind):
    with pytest.raises(Unsealable, match="."):
        StreamAnalysis.waiting_rule_for(MagicMock(), MagicMock(kind=kind))
