"""State that the instances of a service share, as Python objects.

Each class here speaks to one of the programs in `bloomish/programs/state`.

- `shared_state.py`: the methods of a node that return these objects.
- `map.py`: a linearizable map, whose keys can change together.
- `last_write_wins.py`: a map in which the last write wins.
- `map_base.py`: the base class of both maps, which reads and watches them.
- `lock.py`: locks and leader election.
- `queue.py`: a queue of jobs.
- `lease.py`: renews the lease of a lock or a job while a block runs.
- `rate_limiter.py`: a rate limit that all instances share.
- `counter.py`: a counter that never waits for other replicas.
- `set.py`: a set that never waits for other replicas.
- `leaderboard.py`: the best score of each player.
- `object_row_reader.py`: reads and follows the rows of one object.
- `key_ranges.py`: ranges of keys.
- `value_validation.py`: encodes values, and refuses those that would change their type.
- `node_interface.py`: what these objects need of a node, and checks of their arguments.
"""
