"""State that the instances of a service share: maps, locks, queues, counters and others.

Each structure is a short program of its own. `Map`, `Lock`, `Queue` and `Limiter` need one order
for their calls, so the plan sends these calls through one log. The other structures never
wait, and work on each side of a network partition.

The structures: `map.py`, `lock.py`, `queue.py`, `limiter.py`, `counter.py`, `set.py`, `latest.py`
and `leaderboard.py`.  They share these parts:

- `barrier.py`: lets reads that wait at the same time share one entry of the log.
- `clock.py`, `leases.py`: agreed deadlines, and locks or jobs that a silent client loses.
- `shared.py`, `forgetting.py`: a table that all replicas share, and its deletions.
- `replication.py`: runs a service inside a `Program`.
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


class QuickPuts(Program):
    """Lets clients send a plain `map.put` as `map.put_item`, which is faster than `map.change`.

    A subclass of `State` lacks this by default, because its rules may read `map.change`, and would
    then miss those puts. If they do not, write `class Shop(QuickPuts, State)`.
    Clients use `map.put_item` only if the program has the constant `unextended`.
    """

    unextended = const(yes=bool)

    unextended <= [(True,)]


_Extensible = State


def _with_quick_puts() -> type[Program]:
    class State(QuickPuts, _Extensible):    # clients know the program by this name
        pass

    return State


cluster = Cluster(replica=_with_quick_puts() * 3)
