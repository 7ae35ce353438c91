"""Takes rows in, takes ticks, commits them, and lets the results leave.

The decisions, without I/O.  The simulator runs these, too:

- `core.py`: runs ticks, and says what must be on disk before which frames leave.
- `runtime_rules.py`: the rules that a node adds to its program.
- `durable_delivery.py`: delivers each message of a durable channel exactly once.
- `growth_limits.py`: refuses an insert that makes a value too large to be sent or stored.
- `rows_after_end.py`: finds the inserted rows that come after the end of a seal.
- `unreadable_messages.py`: holds back those that do not fit the program of their receiver.

If a tick fails, the core hands it to `node/recovery`.

The driver on a real machine:

- `tick_loop.py`: decides when the node ticks, and takes its steps.
- `lifecycle.py`: what the other parts know about the start and the stop of the node.
- `commit_schedule.py`: decides when the node commits.
- `commit_pipeline.py`: commits, and holds back what depends on a commit until the disk has it.
- `frame_sender.py`: hands frames to the queues of the peers.
- `superseded_frames.py`: the frames that need not wait for a peer that is down.
- `retransmission.py`: sends again what the peers may have lost.
- `absorbing_peers.py`: sends a row only once to a peer on which a repetition has no effect.
- `busy_signal.py`: tells the peers that a long step is no sign of death.
- `timers.py`: the timers of periodic collections and of retransmission.
- `store_maintenance.py`: checkpoints journals, frees space, and erases deleted rows.

The same steps in the engine, without Python:

- `native_loop.py`: lets the engine take the ordinary steps.
- `event_loop.py`: the event loop that runs the native loop while it waits.
- `connection_handoff.py`: hands connections to the native loop, and takes them back.
- `native_delivery.py`: durable channels whose state is in the engine.
- `native_core.py`: lets the engine's core decide in a simulation.
"""
