"""What the author means.  Each answer is an `assume` line, a printed guess, or a question.

- `declared_intent.py`: what the lines say about copies, transactions and channels.
- `replicated_tables.py`: which tables are copies, and which arrivals must share a log.
- `transaction_detection.py`: which messages must take effect together.
- `votes.py`: which effects of a part decide its vote.
- `whole_messages.py`: whether the rows of one message take turns, or one tick.
- `lossy_guess.py`: the guess that a later row makes up for a lost one.
- `intent_guesses.py`: the guesses about tables, as a plan prints them.

What no mechanism can answer:

- `routes.py`: two routes to one table.
- `transaction_questions.py`: `together` or `apart`, and `decides` or `optional`.
- `questions.py`: all other questions.

To add a question, yield a `Question` in `questions.py`, and call that function in
`subtracting_pass.py`.  A new guess must print the line that would state it.
"""
