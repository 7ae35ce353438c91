"""The program of `partial_quorums`, with other numbers of replicas to wait for."""

from pathlib import Path

from bloomish import Cluster
from bloomish.programs.book.lib.changed import changed

SYSTEM = Path(__file__).parent.with_name("partial_quorums") / "system.py"


def _quorum(write: int, read: int) -> Cluster:
    difference = f"""
- quorum <= [(2, 2)]                      # of three replicas
+ quorum <= [({write}, {read})]

- cluster = Cluster(replica=Replica * 3, client=Watched * 2)
+ cluster = Cluster(replica=Replica * 3, client=Client * 2)
"""
    return changed(str(SYSTEM), difference)


w1r1, w1r2, w2r1 = _quorum(1, 1), _quorum(1, 2), _quorum(2, 1)
w2r2, w1r3, w3r1 = _quorum(2, 2), _quorum(1, 3), _quorum(3, 1)
