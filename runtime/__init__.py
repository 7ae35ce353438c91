"""Runs programs: evaluators, nodes, clusters, and the simulator.

The way of a row from one node to another:

1. `network/inbound_connections.py` receives a frame of rows and checks who has sent it.
2. `TickLoop.on_rows_arrived` in `node/step/tick_loop.py` lets the evaluator check each row against
   its channel, and keeps the valid rows for the next tick.  The check is `decode_frame` in
   `evaluate/reference/frame_codec.py`, and `values/wire.rs` in the engine is its fast path.
3. `Core.tick` in `node/step/core.py` runs the rules, and says what must be on disk.
   `TickLoop.step` lets `node/step/commit_pipeline.py` commit that to `store/store.py`.
4. After that, `network/outbound_connection.py` sends rows to other nodes, and
   `node/clients/request_handlers.py` answers clients and sends them new outputs.

If it can, `node/step/native_loop.py` lets the engine take these steps without Python.
`node/node.py` puts these parts together, and names the others.
"""
