"""Insert the coordination that a program needs.

`ways/` follows one input row through the cluster.  From its ways and the author's lines
(`intent.py`), `copies.py` finds the tables that have copies, `commit/claims.py` the transactions,
and `ladder.py` what each channel must guarantee.  `mechanisms.py` lists the mechanisms, and inserts
each that is wanted.  `points.py` says which points of order want which one.

A better type for a channel costs nothing (`rewrite.py`).  The other mechanisms are certain delivery
(`delivery.py`), seals (`seal/`), logs (`log/`) and atomic commit (`commit/`).  The rules that they
insert can be read in `templates/`.
"""
