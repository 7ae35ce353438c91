"""The client library: a Python program that talks to a node.

- `client.py`: `connect` and `RemoteNode`, which users call.
- `connect_context_manager.py`: lets `connect` and `join` work with `async with`, `with` and
  `await`.
- `blocking_proxy.py`: the same methods for programs without an event loop.
- `answer_row.py`: the row that answers a question.
- `output_watch.py`: the rows and changes of a watched output.
- `errors.py`: the exceptions that a client raises.
- `session.py`: the requests and watches of a client, which outlive its connections.
- `request_lifecycle.py`: one request, with its message and its failure.
- `fast_path.py`: lets the engine pack ordinary requests and read their answers.
- `future_wakeup.py`: completes many futures with one callback of the event loop.
- `collection_info.py`: what a client knows about a collection, and how its rows are encoded.
- `json_argument_conversion.py`: converts the JSON values and dicts that a caller passes.
- `dialer.py`: opens a connection to one node, or to any replica.
- `parallel_dialing.py`: dials several replicas at once, so that silent ones cause no wait.
- `connection.py`: one connection, which passes on what the node sends.
- `local_connection.py`: a connection to a node in the same process.
- `keepalive.py`: notices a node that has died without closing the connection.
- `store_download.py`: downloads a copy of a node's store.
- `python_codegen.py`: generates a typed Python client for a program.
- `codegen_name_clashes.py`: repairs generated code in which a column shadows the name of a type.
- `service/`: calls, cursors, change feeds and tasks of a service.
- `state/`: maps, locks, queues and other shared objects.
- `typescript/`: generates a typed client for browsers and Node.
"""
