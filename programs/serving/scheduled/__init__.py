"""The modules of a service that has timers or tasks. Only the leader starts timers and tasks.

| module | what it does | which services have it |
|---|---|---|
| `scans.py` | finds the rows that are due, and pauses those that stay due | all of these |
| `timers.py` | makes a call for such a row | those with a timer |
| `tasks.py` | lets the runtime run a function for such a row | those with a task |
| `attempts.py` | counts the failed attempts in the log | those that limit attempts |
"""
