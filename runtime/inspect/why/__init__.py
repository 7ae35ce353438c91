"""Says why a row is there, or why it is not.

A running node records nothing for this.  The rules are run backwards from the row in question, and
only the rows that they need are fetched.

| file | what it does |
|---|---|
| `patterns.py` | rows with open columns, and the sources that find them |
| `matching.py` | runs one rule, given a part of its head |
| `state.py` | the rows of all collections at one moment, computed on demand |
| `ways.py` | chooses derivations that do not go in a circle |
| `attempts.py` | how far a rule gets towards a missing row |
| `steps.py`, `explain.py`, `wording.py` | the tree that people read |
| `calls.py` | what a call of a service does, and what refuses it |
| `history.py`, `service_history.py` | the states of a recorded run |
| `question.py`, `values.py`, `run.py` | from the text of a question to its answer |
| `clicks.py` | the derivations in the page of a trace |
"""
