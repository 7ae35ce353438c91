"""A replica switches only to the version of the latest epoch that it knows, also after restarts."""

import pytest

from bloomish import compile
from bloomish.programs.multipaxos import Replica
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.replica.log_state import demanded_version
from bloomish.runtime.node.step.core import Core, CoreConfig
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules

A, B, C = REPLICAS = ("replica-0", "replica-1", "replica-2")
MEMBERS = tuple((name, "") for name in REPLICAS)


class Late:
    """A replica at the first slot of epoch 10.  It has offered "new", and "old" is installed."""

    def __init__(self, which: str) -> None:
        self.made, self.which = compile(Replica), which
        self.stored = {
            "roll": [((10, MEMBERS, "old"),)],
            "current": [(10, 1)],
            "running": [(0, "old")],
            "able": [("old",), ("new",)],
        }
        self.start("old")

    def start(self, version: str) -> None:
        program, rosters = self.made.program, {"replica": REPLICAS, "client": ()}
        self.node = make_evaluator(
            add_runtime_rules(program)[0],
            self.made.externals,
            node=A,
            rosters=rosters,
            which=self.which,
        )
        config = CoreConfig(REPLICAS, "", has_disk=False, send_early=id)
        self.core = Core(program, self.node, config)
        self.core.load(self.stored, 0.0)
        self.node.insert("runs", [(version,)])
        self.hears("offers", "old")

    def hears(self, collection: str, *row) -> tuple[str, bool]:
        self.node.insert(collection, [row])
        ticks = self.core.tick(0.0, bool).done.shown
        self.stored = {name: self.node.contents(name) for name in self.stored}
        return demanded_version(["switch"], ticks, self.node)

    def is_offered(self, epoch: int, version: str) -> tuple[str, bool]:
        return self.hears("offer", A, B, (99, epoch + 1, 99, (epoch, MEMBERS, version)), 1)


STAYS = ("", False)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("which", ["engine", "reference"])
def test_only_a_later_epoch_takes_a_replica_back_to_the_old_version(which):
    late = Late(which)
    assert late.is_offered(9, "new") == STAYS
    assert late.is_offered(100, "new") == ("new", True)
    for _ in range(2):
        late.start("new")
        assert late.hears("detector.beat", 1) == STAYS
        assert late.is_offered(20, "old") == STAYS
    assert late.is_offered(101, "old") == ("old", True)
