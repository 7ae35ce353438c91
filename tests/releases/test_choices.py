"""The choices that are read from the stores of each release never change."""

import pytest

from bloomish.runtime.node.replica.recorded_choices import recorded_choices
from tests.releases.record import RELEASES
from tests.releases.scenarios import numbers_of
from tests.releases.test_data import unpacked

DESKS = {"logs": {"desk": "order"}, "commands": ["Sales.buy"]}
REGISTRIES = {"logs": {"registry": "order"}, "commands": ["Names.claim"]}
BANKS = {"parts": ["Money.credit", "Money.debit"]}
QUEUE = {"queues": {"desk": "turn"}, "commands": ["Sales.buy"]}
REPLIES = DESKS | {"commands": ["Sales.buy", "voice_desk.Speech.heard"], "deduplicated": ["desk"]}


def expected_choices(release):
    has_queues = numbers_of(release) >= numbers_of("0.8.0")
    desks = REPLIES if numbers_of(release) >= numbers_of("0.9.0") else DESKS
    return {
        "seats": {"desk-0": desks, "client-0": desks},
        "one_desk": {"desk-0": QUEUE, "client-0": {}} if has_queues else {"desk-0": DESKS},
        "names": {"registry-0": REGISTRIES, "client-0": REGISTRIES},
        "transfers": {"bank-0": BANKS, "teller-0": BANKS},
    }


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES[1:], ids=lambda release: release.name)
def test_a_store_shows_its_choices(release, tmp_path):
    for name, nodes in expected_choices(release.name).items():
        folder = unpacked(release, f"{name}-killed", tmp_path)
        found = {node: recorded_choices(folder / f"{node}.sqlite").as_data() for node in nodes}
        assert found == nodes
