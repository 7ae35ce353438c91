"""The figures of docs/reference/benchmarks.md and others, measured beside the peers in one run:

`python -m benchmarks`.
"""
