"""The service of the site does what the home page says of it."""

import pytest

from bloomish import BloomishError
from tests.pages import ROOT
from website.playing.calls import played_service

FOLDER = ROOT / "website/service"
TARGET = str(FOLDER / "cinema.py")


@pytest.mark.slow
def test_only_ordered_calls_wait_for_the_network():
    run = played_service(TARGET, (FOLDER / "calls.txt").read_text())
    assert {name: word for name, (word, _) in run["classes"].items()} == {
        "buy": "ordered",
        "review": "free",
    }
    _, review, bo, cy, owner = run["calls"]
    assert {bo["answer"], cy["answer"]} == {"ok", "refused: taken"} and owner["answer"] == '"ada"'
    assert max(review["waited"], owner["waited"]) < 50 and min(bo["waited"], cy["waited"]) >= 300
    for text, said in (("", "no call"), ("0.1 nobody buy()", "nobody"), ("hello", "a time")):
        with pytest.raises(BloomishError, match=said):
            played_service(TARGET, text)
