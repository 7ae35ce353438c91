"""Insert the coordination that a program needs.

`analysis/coordinate.py` takes a program through these stages.  Each folder imports only those
above it, and `tests/test_import_contract.py` enforces that.

What all stages use:

- `templates/`: the rules that are inserted, written as programs.  Stores name this folder's path.
- `plan/`: a finished plan as data, its file, and the choices that a store keeps.
- `editing/`: changes a program, in steps that a plan can save.

What the planner knows:

- `facts/`: what the rules do with a row.
- `intent/`: what the author means, by the lines and by what follows from the rules.
- `attempt/`: a plan while it is made.
- `questions/`: what only the author can answer.

One folder for each mechanism:

- `channels/`: durable tables, durable and FIFO channels, and the types of channels.
- `seal/`: producers say when they have finished.
- `order/`: queues, logs and output deduplication.
- `commit/`: two-phase commit.
- `waits/`: watermarks, the order of time, rounds and quiescence.

What makes a plan of them:

- `subtraction/`: gives all other channels and arrivals the guarantees that they cannot do without.
- `decisions.py`: its table says which mechanism each point of order gets.  Begin here.
- `plan_checks.py`: lets each mechanism check the finished plan.
- `joined_result.py`, `component_plans.py`: plan each component alone, and join the results.
- `plan_application.py`: takes saved steps again, without a search.

To add a mechanism:

1. Give it a folder, and there a `mechanism.py` with a subclass of `Mechanism`.
2. Write a function that finds its points, and one that inserts it.  Edit the deployment only in a
   function with `@plan_step`, or the plan cannot be saved.
3. Add both to the table in `decisions.py`, and describe them in `docs/reference/mechanisms.md`.
4. Say in `analysis/audit/mechanisms.py` what it guarantees.  Until then, its plans have status 1.
5. If `--with` can force it, add its option to `bloomish/cli/options.py`.

`Toy` in `tests/analysis/coordination/test_mechanisms.py` is a whole example.  To let a plan drop a
further guarantee, see `subtraction/__init__.py`.
"""
