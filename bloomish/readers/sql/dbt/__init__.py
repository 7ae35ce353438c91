"""Turns templates and the models of dbt projects into SQL, without running anything of theirs.

`process.rendered` is the way in. It renders in a child process, so no module here imports sqlglot.
"""
