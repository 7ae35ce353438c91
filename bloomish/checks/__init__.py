"""Checks that a program is well formed; one pass per file.

Checks of every program:

- `check_passes.py`: runs the checks in order.
- `size_limits.py`: refuses rules and collections that are too large.
- `range_restriction.py`: every variable is bound before it is used.
- `rule_types.py`, `expression_types.py`, `type_relations.py`: the type checker.
- `type_narrowing.py`: a value that may be None goes only where None may go.
- `stratification.py`: no collection depends on its own negation within a tick.
- `monotonicity.py`, `monotone_recursion.py`: recursion over lattices is monotone.
- `lattice_laws.py`, `lattice_test_values.py`: test that a user's lattice keeps its laws.

Warnings:

- `infinite_recursion.py`: rules that derive rows without end.
- `impure_functions.py`: functions that read the clock, random numbers or the order of a set.
- `duplicate_list_items.py`, `sums_over_merged_rows.py`: totals that lose equal values.
- `mixed_event_and_state_outputs.py`: outputs that have both events and state.
- `swapped_columns.py`: two columns that hold variables with each other's names.
- `faulty_updates.py`: an update that resets a column, or takes its value from every row.
- `contradictory_bounds.py`: bounds on a variable that exclude each other; a count of 0.
- `duplicate_rules.py`: a rule that stands twice in a class.
- `unconditional_refusals.py`: a refusal or an invariant that holds for every row.
- `unbound_call_parameters.py`: a rule that seems to use a parameter, but does not read its call.
- `inserts_used_as_updates.py`: `<+` in place of an update.
- `dicts_in_any_columns.py`: a dict that clients get in a column of type `Any`.
- `unknown_warning_codes.py`: a comment that names a warning which does not exist.
- `unused_declarations.py`: declarations without rules, and parameters that no rule reads.
- `undeliverable_messages.py`, `address_flow.py`: a message whose address names no reader.
- `empty_outputs.py`: an output that no rule can ever fill.
- `chance_meetings.py`: a rule that needs messages of two senders in one tick.
- `early_reads.py`: a rule that looks up the row which its event stores at the next tick.
- `late_replies.py`: a rule that joins an input with the replies to that input.

Checks and rewrites of a service:

- `service_validation.py`: checks a service, and finds the rules of each operation.
- `missing_rows.py`: the refusal that `or_refuse` asks for.
- `caller_identity.py`, `call_secrets.py`: `caller()`, and the secret of a call.
- `cascading_deletes.py`, `blind_deletes.py`: deletions that follow references, or need only a key.
- `migration_validation.py`: checks the migrations, and takes them out of the service.
- `call_footprints.py`: the rows that a call may touch.
- `partitioning.py`: whether a service can be partitioned, and the keys of each call.
- `partition_locality.py`: an invariant or a `due` rule keeps to one partition key.
- `named_groups.py`: refuses a call whose key names no group.

Properties that the runtime and the analysis look up:

- `ephemeral_collections.py`: the collections whose rows last for one tick.
- `empty_tick_detection.py`: when a node must take another tick before it sleeps.
- `dynamically_typed_rules.py`: the rules that check a value only when they run.
- `deferrable_tables.py`: the tables whose changes by timers and lossy rows need no sync at once.
- `recoverable_tables.py`: the tables that a replica can get again from the others.
- `shared_tables.py`: the tables that all nodes of a role hold alike, and which can be merged.
- `local_queues.py`: a planned program without the queues that change none of this.
- `own_entries.py`: the tables from which a node counts on, and which no merge brings back.
- `snapshot_coverage.py`: the collections that another replica's snapshot cannot restore.
- `watermark_lookup.py`, `change_log_lookup.py`: the watermarks and change logs that a
  program declares.

To add a check, write a function here, and list it in `RULE_PASSES` or `PROGRAM_PASSES`.  To find
the source of an error, search for its code, such as `NEG01`.  Give a new code an example in
`tests/language/more_mistakes`.

To add a warning, write a function that yields a `Diagnostic`.  Call it in
`bloomish/notation/lint.py`, and give it a row in `docs/reference/warnings.md`.  A warning must be
silent on right programs.
"""
