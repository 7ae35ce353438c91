"""Waits for the windows of an endless stream, and for the rounds of an iteration.

A rule *waits* if it outputs, stores or sends rows that it derives from a stream's tables.  It then
emits the rows of each window once, when no row can change that window any more.

| file | what it answers |
|---|---|
| `stream_graph.py` | which rule derives and reads which collection, in all roles? |
| `monotone_time_functions.py` | is a value a non-decreasing function of a time? |
| `bounded_time_differences.py` | which times do the conditions of a rule keep near each other? |
| `window_latency.py` | which of several windows closes first? |
| `window_analysis.py` | which columns follow the time, which rules wait, and which rows can go? |
| `min_time_rewrite.py` | rewrites a minimum over a time, so that it has a window |
| `wait_insertion.py` | inserts the wait of one rule, and the deletions |
| `closing_window_filters.py` | lets that rule and its views compute only the windows that close |
| `partial_result_forms.py` | what do windows need of a table, and can a row come twice? |
| `partial_results.py` | lets those windows keep partial results instead of the rows |
| `watermark_insertion.py` | inserts marks and frontiers for `assume("ends", ..., below=...)` |
| `order_dependent_rules.py` | which rules need an order of rows, and can a queue give one? |
| `time_order_queue.py` | inserts the queue that delivers these rows in the order of time |
| `time_order_steps.py` | can that queue fold a batch, and what does one row do to the state? |
| `time_order_fold.py` | adds the rules with which a node folds such a batch in one tick |
| `change_log_sequence_numbers.py` | which column orders the changes of one time in that queue? |
| `round_barriers.py` | inserts a barrier for a cycle of messages that counts its rounds |
| `quiescence_waits.py` | lets the rules behind a final output wait until the cluster is quiescent |
| `keys_as_invariants.py` | turns a key that cannot be proved into an invariant |
| `watermark_advice.py` | what does `check` propose for a rule behind a watermark? |
| `batch_equivalent.py` | recognises the waits, and gives the prover a program over closed windows |

A green verdict on such a program trusts these files, and the modules in
`programs/protocols/streams.py`.
"""
