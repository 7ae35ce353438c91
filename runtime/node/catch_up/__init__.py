"""Lets a node fetch the rows of its shared tables that it has missed.

`checks/shared_tables.py` says for which tables that is right.  The simulator runs the first three
of these files, too:

- `merge_rules.py`: which tables a node compares, and the rules that merge fetched rows.
- `hash_ranges.py`: finds the parts that one node has and another lacks, by sums of their hashes.
- `exchange.py`: the questions and answers of two nodes, when they are due, and who is waited for.
- `driver.py`: gives the exchange a clock and connections, on a real machine.
- `needless_backlogs.py`: drops the backlog for a node that will fetch these rows.
"""
