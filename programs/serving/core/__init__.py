"""The modules that every service has, in the order in which a request meets them.

| module | what it does |
|---|---|
| `catalog.py` | what the compiler says about the service |
| `requests.py` | takes a request, and answers it if its id is known |
| `signatures.py` | recognises a repeated call whose parameters an upgrade has changed |
| `sessions.py` | lets a request wait until this replica has what its token names |
| `progress.py` | how many free calls of each sender the log has |
| `local_runs.py` | runs a call outside the log |
| `queries.py` | answers queries from such runs |
| `trials.py` | tries a call that may take long; only services with such calls have it |
| `submissions.py` | makes a call a command, and waits for that command |
| `clocks.py` | keeps a wrong clock out of the log |
| `rounds.py` | the commands of a round, and the agreed time |
| `logged_calls.py` | runs the calls of a round |
| `evaluation.py` | makes one result of the rows that the rules of an operation derive |
| `answers.py` | remembers results by id, and forgets them |
| `replies.py` | adds a token to a result, and gives both to the client |
| `draining.py` | ends early answers before an upgrade, a removal or an edit |
| `edits.py` | lets an operator load and repair rows |
| `migrations.py` | tries a migration before the version changes |
| `history.py` | remembers past versions, and notices a migration that this one lacks |
| `hidden.py` | keeps the tables and columns that a rollback has hidden |
| `stale_reads.py` | knows the age of the replica's rows, and bounds that of stale tables |
| `fresh_queries.py` | lets a query wait until the rows are recent, unless it is `offline` |
| `stored_bounds.py` | lets such a bound survive a restart; only services that ask for it have it |
| `feeds.py` | keeps the changes of tables for clients; only services with a feed have it |
| `validation.py` | remembers the invariants that hold; only if many rows can give one violation |
| `secrets.py` | agrees on the key of secrets; only services that make a secret have it |

An ordered call takes this way through the modules. `programs/serving/__init__.py` explains the
transcript.

The client calls `write_off(1, 0)`.

    c: new_request ready_request fresh_request new_command(call)
    a: round_command(call) running_call new_answer
    a: stock(1, 0)
    c: round_command(call) running_call new_answer reply(ok)
    c: stock(1, 0)

1. **Wait for the session** (`sessions.py`). The `new_request` carries a token. The request becomes
   a `ready_request` when the base has all the calls that the token names. Until then, the request
   is a `waiting_request`.
2. **Look up the id** (`requests.py`). If the id has a `stored_answer(...)`, the client gets that.
   Otherwise this is a `fresh_request`.
3. **Submit** (`submissions.py`). The call stays a `queued_call` until all free calls that this
   replica has answered earlier are in the log. Then it becomes a `new_command`. After a minute of
   waiting, it is dropped.
4. **Run** (`logged_calls.py`). The log delivers the `round_command` at every replica. The command
   becomes a `running_call`, unless another copy of the call has run meanwhile. Compiled rules
   evaluate it on the base, and write the tables. Its result becomes a `new_answer` (`answers.py`).
5. **Reply** (`replies.py`). The replica that has the request answers. The new token names the
   position after this round, so the session's next call sees the writes of this call.
"""
