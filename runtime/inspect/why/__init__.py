"""Says why a row is there, or why it is not.

A running node records nothing for this.  The rules are run backwards from the row in question, and
only the rows that they need are fetched.

| file | what it does |
|---|---|
| `row_patterns.py` | rows with open columns, and the sources that find them |
| `backward_matching.py` | runs one rule, given a part of its head |
| `node_state.py` | the rows of all collections at one moment, computed on demand |
| `live_state.py` | such a state of a running node or a stopped store, fetched when needed |
| `derivations.py` | chooses derivations that do not go in a circle |
| `why_not_analysis.py` | how far a rule gets towards a missing row |
| `explanation_tree.py`, `explanation_builder.py`, `rule_formatting.py` | the printed tree |
| `call_dry_run.py` | what a call of a service does, and what refuses it |
| `trace_states.py`, `service_trace.py` | the states of a recorded run |
| `question_parsing.py`, `value_parsing.py`, `trace_questions.py` | from a question to its answer |
| `trace_derivations.py` | the derivations in the page of a trace |
"""
