"""What the author means.  Each answer is inferred, or is an `assume` line, or the plan asks for it.

- `declared_intent.py`: what the lines say about copies, transactions and channels.
- `replicated_tables.py`: which tables are copies, and which arrivals must share a log.
- `transaction_detection.py`: which messages must take effect together.
- `votes.py`: which effects of a part decide its vote.
- `whole_messages.py`: whether the rows of one message take turns, or one tick.
- `broken_lines.py`: where a plan cannot do what a line says.

The questions:

- `copy_questions.py`: `copies` or `varies`.
- `delivery_questions.py`: `lossy`, `idempotent` or `unordered`, or else FIFO.
- `transaction_questions.py`: `together` or `apart`, and `decides` or `optional`.
- `routes.py`: two routes to one table.
- `lost_updates.py`: a value that comes back to overwrite its source.
- `questions.py`: all other questions.

To add a question, yield a `Question` in `questions.py`, and call that function in
`subtracting_pass.py`.  A detector may be coarse, because it chooses no answer.
"""
