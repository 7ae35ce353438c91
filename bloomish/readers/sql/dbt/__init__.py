"""Turns templates and the models of dbt projects into SQL, without running anything of theirs.

`process.rendered` is the way in. All other modules run in its child process, and import no sqlglot.
"""
