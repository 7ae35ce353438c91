"""What a node does for sources and sinks.  Their own code is in `runtime/operate/pipes`.

`pipe_rules.py` adds tables for positions, results and dropped rows to the node's program.
`upsert_rules.py` adds what an output needs whose results replace each other.
`source_requests.py` takes rows together with their position, and derives the watermark.
`sink_requests.py` hands out numbered results.
"""
