"""Every figure of docs/reference/benchmarks.md, measured beside the peers in one run:

`python -m benchmarks`.
"""
