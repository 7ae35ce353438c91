"""Insert the coordination that a program needs.

Begin with `decisions.py`: its table says which mechanism each point of order gets.
`plan_checks.py` then lets each mechanism check the finished plan.

What the table asks:

- `facts/`: what the rules do with a row.
- `intent/`: what the author means, and the questions about that.

One folder for each mechanism:

- `channels/`: durable and FIFO channels, their types, and output deduplication.
- `waits/`: watermarks, the order of time, rounds and quiescence.
- `seal/`: producers say when they have finished.
- `order/`: queues and logs.
- `commit/`: two-phase commit.

What all mechanisms use:

- `editing/`: changes a program, in steps that a plan can save.
- `templates/`: the rules that are inserted, written as programs.  Stores name this folder's path.
- `plan/`: a plan while it is made, its result, its file, and the choices that a store keeps.

To add a mechanism:

1. Give it a folder, and there a `mechanism.py` with a subclass of `Mechanism`.
2. Write a function that finds its points, and one that inserts it.  Edit the deployment only in a
   function with `@plan_step`, or the plan cannot be saved.
3. Add a row to the table in `decisions.py`, and the same row to `docs/reference/mechanisms.md`.
4. Say in `analysis/audit/mechanisms.py` what it guarantees.  Until then, its plans have status 1.
5. If `--with` can force it, add its option to `bloomish/cli/options.py`.

`Toy` in `tests/analysis/coordination/test_mechanisms.py` is a whole example.  To let a plan drop a
further guarantee, see `channels/__init__.py`.
"""
