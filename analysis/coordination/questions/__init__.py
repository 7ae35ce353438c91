"""What only the author can answer, and where a plan cannot keep an answer.

- `copy_questions.py`: `copies` or `varies`.
- `delivery_questions.py`: `lossy`, `idempotent` or `unordered`, or else FIFO.
- `transaction_questions.py`: `together` or `apart`, and `decides` or `optional`.
- `whole_messages.py`: whether the rows of one message take turns, or one tick.
- `routes.py`: two routes to one table.
- `lost_updates.py`: a value that comes back to overwrite its source.
- `other_questions.py`: all other questions.
- `broken_lines.py`: where a plan cannot do what a line says.

To add a question, yield a `Question` in `other_questions.py`, and call that function in
`subtraction/subtracting_pass.py`.  A detector may be coarse, because it chooses no answer.
"""
