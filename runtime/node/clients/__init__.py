"""Answers the clients of a node.

- `request_handlers.py`: dispatches each request, and handles inserts and watches.
- `insert_turns.py`, `insert_conflicts.py`: keep the pipelined inserts of a client in order.
- `client_session.py`: what a node keeps for a client across its connections.
- `program_description.py`: what a node tells a new client about its program.
- `reply_packing.py`: packs replies and rows into messages.
- `pending_questions.py`: matches the rows of outputs with the questions that they answer.
- `backpressure.py`: limits how many questions of one client a tick takes.
- `call_queue.py`: lets a node take calls and rows only as fast as it runs them.
- `admission.py`: delays or refuses the inserts for whose effects there is no room.
- `watched_queries.py`: tells a client when the answer of a query may have changed.
- `incremental_reads.py`: answers `select` and `program` in short steps between ticks.
- `range_requests.py`: reads and follows a range of keys of a shared object.
- `sorted_row_list.py`: the sorted rows from which those ranges are read.
- `admin_requests.py`: status, checksums, replays and other requests of operators and replicas.
- `store_copy_requests.py`: serves copies of the node's store.
- `continuous_backup_requests.py`: sends log entries to a continuous backup.
- `backup_barrier.py`: holds back all output while a backup copies the stores of all nodes.
"""
