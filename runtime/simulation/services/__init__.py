"""Tests a service against one machine: invents calls, records answers, and judges them.

The judge shares no code with the compiler or the prover of services.

- `reference_machine.py`: the meaning of a service, as one machine that runs one call at a time.
- `call_generator.py`: generates calls that are likely to succeed.
- `call_history.py`: the calls of a run, their answers, and the log.
- `history_checker.py`: checks a history against the promises of its service.
- `serializability.py`: checks the history of a partitioned service for strict serializability.
- `copy_checks.py`: judges the copied tables that its calls have read.
- `service_simulation.py`: a simulated cluster with services.
- `clients.py`: its clients, and the runners of its tasks.
- `operator_edit_generator.py`: the edits of its operator.
- `replica_observer.py`: records what its replicas do.
- `partition_log_merging.py`: the same for a partitioned service.
- `torture_run.py`: a torture run of a service on real processes.
- `real_replica_journal.py`: lets real replicas report what they run.
- `real_clients.py`: the clients of such a run.
- `real_partitioned_clients.py`: the same for a partitioned service.
- `call_permutations.py`: runs some calls on one machine in every order.
- `commutativity_tests.py`: tries two calls in both orders, to refute that an operation is free.
"""
