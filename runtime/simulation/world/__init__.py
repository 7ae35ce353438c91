"""The simulated network, clock and nodes, and the rows that a simulation inserts.

One run:

- `world.py`: the events of one run, under virtual time.
- `simulated_cluster.py`: the program of each node.
- `dedalus_node.py`: the part of a Dedalus program that one node runs.
- `simulated_node.py`: one node, with a virtual clock.
- `simulated_disk.py`: a disk that loses what was not synced.
- `simulated_group.py`: the disk of a `replicated` node, with real failovers.
- `virtual_network.py`: delays, duplicates and loses messages.
- `catch_up_rounds.py`: lets nodes fetch what they have missed, after a join or a lost disk.
- `absorbing_links.py`: which standing rows need no repetitions, and when they are all sent again.
- `fault_schedule.py`: the faults of a run, as text.
- `checksum_exchange.py`: compares the checksums of replicas in virtual time.
- `overload.py`: checks that outboxes stay bounded and drain, under slow nodes and bursts.
- `idle_time.py`: lets the time jump over the heartbeats of an idle log.
- `timed_rules.py`: whether a tick would have done something else at a later time.
- `trace_recorder.py`: records a run as a trace.

Properties:

- `property_collections.py`: the collections that state properties.
- `convergence_check.py`: whether all replicas hold the same rows at quiescence.
- `coverage_probes.py`: rules that show whether a run has tested an invariant.
- `work_limit.py`: ends a search or a rehearsal at a huge join or an endless function.
- `determinism_check.py`: detects a function that gives two results for the same arguments.
- `program_slicing.py`: the part of a cluster that some collections depend on.

Generated input:

- `workload.py`: what clients insert in a run.
- `value_generation.py`: values of every column type.
- `constants_for_inputs.py`: the constants that a program compares its rows with.
- `generated_value_names.py`: names generated values after their columns.
- `event_time_generation.py`: event times and watermarks for streams.
- `typical_input_scenarios.py`: inputs that look like ordinary use.
- `rare_rule_inputs.py`: inputs for rules behind a limit, a quorum or a window.
"""
