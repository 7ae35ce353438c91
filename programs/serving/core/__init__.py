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
| `stale_reads.py` | limits the age of stale tables that such a run reads |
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
| `stale_reads.py` | bounds the age of stale tables; only services with such tables have it |
| `stored_bounds.py` | lets such a bound survive a restart; only services that ask for it have it |
| `feeds.py` | keeps the changes of tables for clients; only services with a feed have it |
| `validation.py` | remembers which invariants no row violates; only some services need it |
| `secrets.py` | agrees on the key of secrets; only services that make a secret have it |
"""
