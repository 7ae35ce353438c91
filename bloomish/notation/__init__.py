"""How people write programs in Python.

What a user writes:

- `program.py`, `cluster.py`: `Program`, `Service` and `Cluster`.
- `declarations.py`, `collections.py`, `column_types.py`, `lattices.py`: collections and their
  column types.
- `type_aliases.py`: `type Money = Decimal`, `NewType` and `Annotated`.
- `body_literals.py`, `terms.py`, `aggregates.py`: rules, their expressions and their aggregates.
- `builtins.py`, `helper_functions.py`: `notin`, `each`, `size`, `greatest`, `one_of` and others.
- `user_functions.py`: `@function`, a Python function that rules call.
- `embedding.py`: `use`, which embeds another program.
- `service.py`: `operation`, `query`, `timer` and the other declarations of a service.
- `analysis_annotations.py`: `protocol`, `assume`, `converged` and `ghost`.
- `claims.py`, `prover_hints.py`: invariants of a cluster, and hints for their prover.
- `internal.py`: what the shipped protocols need beyond the public language.

Notation that is rewritten into the core:

- `partial_heads.py`: heads that name only some columns.
- `field_access.py`, `tuple_patterns.py`: fields by name, and patterns that bind the items of a
  tuple.
- `mutual_bindings.py`: literals that compute an argument from each other's variables.
- `foreign_keys.py`, `unique_columns.py`: `reference` and `unique`.
- `json_type.py`: `Json`, and the conversions that a rule need not spell out.
- `call_guards.py`: `every_call`, one `refuse` rule for all calls.
- `channel_refusals.py`: `refuse` and `refused` of a channel.
- `refusal_http_statuses.py`: the HTTP status that a rule of `refuse` may name.
- `aggregate_defaults.py`: a count or a sum that is 0 without matches.

From a class body to an `ir.Program`:

- `class_body_scope.py`, `class_body_records.py`: the class body that Python executes, and what it
  has said.
- `elaborate.py`: resolves inheritance and `use`.
- `source_locations.py`: finds the line and text of a statement.
- `syntax_errors.py`, `python_test_warnings.py`: messages for slips that Python itself accepts.
- `python_slip_warnings.py`: warns of slips in constants and loops, which Python has already run.
- `hidden_module_warnings.py`: warns of a module that the star import has replaced.
- `lint.py`: collects and issues the warnings about a class. `class_source.py` reads its text.
- `no_effect_statements.py`: warns of statements that add nothing to the program.
- `import_time_clock_warnings.py`: warns of a clock or a random generator that runs while a rule is
  built.

And back:

- `printer.py`: prints a program as a Python file.
- `printer_layout.py`, `printer_names.py`: which classes that file has, and which names.
- `printed_digest.py`: notices that a printed plan was edited.
"""
