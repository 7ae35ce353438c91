"""Turns templates and the models of dbt projects into SQL, without running their code.

`process.render_templates` is the way in. It renders in a child process, so no module here imports
sqlglot.
"""
