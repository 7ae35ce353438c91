"""Sources and sinks: processes that move rows into a running cluster, and results out of it.

| file | what it does |
|---|---|
| `interface.py` | what a source and a sink must do; `bloomish.pipes` offers these names |
| `reading.py` | runs a source: inserts its rows together with its position |
| `admission.py` | decides which records are late, implausible or unreadable |
| `writing.py` | runs a sink: stores results together with their numbers |
| `drops.py` | tells both of the rows that the nodes drop meanwhile |
| `nodes.py` | the connections of both, which outlive any node |
| `places.py` | from a path or a URL to a source or a sink |
| `files.py`, `databases.py`, `kafka.py` | the sources and sinks that come with bloomish |

The node's side is in `runtime/node/pipes`.
"""
