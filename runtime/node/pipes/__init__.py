"""What a node does for sources and sinks.  Their own code is in `runtime/operate/pipes`.

`rules.py` adds tables for positions, results and dropped rows to the node's program.  `sources.py`
takes rows together with their position, and derives the watermark.  `sinks.py` hands out numbered
results.
"""
