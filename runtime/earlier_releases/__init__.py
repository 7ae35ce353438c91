"""Reads what only the stores of earlier releases have.

This code is frozen: it gets repairs, and no features.  `tests/releases` has the stores.

- `format_2.py`: reads the rows of a store of format 2.
- `format_2_logs.py`: finds the logs of such a store, which does not hold its program.
- `format_2_replies.py`: the program with which a replica of that format begins.
- `token_digests.py`: the digests of functions that release 0.1.0 stored.
- `window_plans.py`: finds the waits of releases 0.7 and 0.8.
- `timer_plans.py`: finds the roles that decide by their own timers, as they did up to release 0.8.

`format_2.py` serves `store/`, and the others serve `node/`.
"""
