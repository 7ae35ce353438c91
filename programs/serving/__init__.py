"""The protocol that replicates a service.

All calls end in one log. An ordered call is answered after the log has run it. A free call is
answered at once, and its writes join the log later. The compiler embeds `Serving`, and adds the
rules that run the operations.

| file | what it does |
|---|---|
| `records.py` | the calls, commands and tokens |
| `functions.py` | the Python functions that the rules call |
| `evaluation.py` | turns what the rules of an operation derive into one result |
| `base.py` | the state that is a function of the log, and how commands change it |
| `clocks.py` | keeps a wrong clock out of the log, and bounds the harm of one that got in |
| `pending.py` | free calls that are not in the log yet, and their bundles |
| `draining.py` | when a replica may answer early |
| `requests.py` | the way of a request to its answer |
| `reads.py` | queries that must see all earlier calls |
| `scheduling.py` | timers and tasks |
| `attempts.py` | counts the failed attempts of tasks in the log |
| `escrow.py` | rights to lower a counter without the log |
| `replica.py` | `Serving`, which has all of these |

Source: Burckhardt, Leijen, Protzenko, Faehndrich, "Global Sequence Protocol" (ECOOP 2015).
"""
