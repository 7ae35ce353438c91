"""State that the instances of a service share: maps, locks, queues, counters and others.

Each structure is a short program of its own. `Map`, `Lock`, `Queue` and `Limiter` need one order
for their calls, so `--coordinate` puts one log before them. The other structures never wait, and
work on each side of a network partition.
"""

from bloomish import Cluster, Program, const, use
from bloomish.programs.state.counter import Counter
from bloomish.programs.state.latest import Latest
from bloomish.programs.state.leaderboard import Leaderboard
from bloomish.programs.state.limiter import Limiter
from bloomish.programs.state.lock import Lock
from bloomish.programs.state.map import Map
from bloomish.programs.state.queue import Queue
from bloomish.programs.state.set import Set


class State(Program):
    map = use(Map)
    lock = use(Lock)
    queue = use(Queue)
    limiter = use(Limiter)
    counter = use(Counter)
    set = use(Set)
    latest = use(Latest)
    leaderboard = use(Leaderboard)


_Extensible = State


def _unextended() -> type[Program]:
    """Return `State` with the constant `unextended`, which a user's subclass of `State` lacks.

    The rules of such a subclass may read `map.change`, which `map.put_item` bypasses. So clients
    use `map.put_item` only if the program has this constant.
    """

    class State(_Extensible):       # clients know the program by this name
        unextended = const(yes=bool)

        unextended <= [(True,)]

    return State


cluster = Cluster(replica=_unextended() * 3)
