"""Insert atomic commit, so that a change happens at all nodes or at none.

- `mechanism.py`: the price and the text of a commit.
- `commit_selection.py`: which points and which stated transactions get a commit.
- `commit_insertion.py`: inserts it, with the rules of `templates/commit.py`.
- `transaction_submission.py`, `replicated_submitters.py`: submit these messages together, and once.
- `vote_rules.py`: how a node votes.
- `row_accesses.py`, `lock_selection.py`: what a part locks.
- `part_conflicts.py`, `turn_rules.py`: two parts for one row take turns.
- `refusal_reasons.py`, `torn_transactions.py`: what is refused.

To refuse a further case, write a function in `refusal_reasons.py` that returns the reason, and call
it in `commit_insertion.py`.
"""
