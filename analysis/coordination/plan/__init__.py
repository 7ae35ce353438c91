"""A plan: as a result, in its file, and in a store.

- `coordination_plan.py`, `ledger.py`, `coordinated.py`: the finished plan and its result, as data.
- `rule_locations.py`: names rules by their source lines, in what is printed.
- `replica_group_advice.py`: which nodes an insertion waits for, and which should be `replicated`.
- `saved_plan.py`, `plan_file.py`: the steps for one source, and their place in `NAME.plan.json`.
- `mechanism_names.py`: what its logs, queues and commits are called.
- `stored_plan.py`: the choices of a running plan, which a new plan must keep.

To let a store keep a further choice, add a field to `StoredPlan` whose default is empty.  Stores
have the names of these fields.
"""
