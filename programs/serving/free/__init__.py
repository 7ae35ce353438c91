"""The modules of a service that has free calls, in the order in which such a call meets them.

| module | what it does |
|---|---|
| `audits.py` | finds out whether the base obeys the invariants |
| `early_calls.py` | runs a free call on the view, and answers it |
| `pending.py` | keeps the answered call on the disk, until the base has it |
| `bundles.py` | sends the pending calls to the log |
| `admissions.py` | applies a bundle to the base, which makes its calls final |
| `pins.py` | keeps an id while a replica may have another copy of its call |
| `polls.py` | lets a query with `latest=True` wait for the free calls of all replicas |
| `generations.py` | keeps the edits of an operator apart from free calls |

`refusals.py` makes refusals of arguments final, and gives them without a majority.
Only a service with a `refuse` rule that reads nothing but the arguments of a free operation has it.

Only a service with escrow has these two:

| module | what it does |
|---|---|
| `rights.py` | grants and recalls the rights to lower a counter, in the base |
| `escrow.py` | spends the rights of this replica, and gives them back |
"""
