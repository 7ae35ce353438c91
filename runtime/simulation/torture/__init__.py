"""Runs a cluster on real processes, under real faults, and judges what its clients saw.

- `run.py`: one run, from the start of the cluster to the judgement.
- `ops_file.py`: which rows a client inserts for an operation, and which rows answer it.
- `load_generator.py` and `clients.py`: what the clients ask, and how they record it.
- `process_faults.py` and `proxy_network.py`: killing, pausing and separating the nodes.
"""
