"""The protocol of a partitioned service: each group of replicas has its own log, and its own keys.

It adds to `Serving`, and changes none of its rules. Every call enters the log of the lowest group
that has one of its keys, its *first group*. A call with keys in several groups is a *commit*.

| file | what it does |
|---|---|
| `records.py` | the commands that groups exchange |
| `keys.py` | the keys of a call, and their groups |
| `contacts.py` | which node of another group gets a message |
| `debts.py` | gets a command from the log of one group into that of another, once |
| `closing.py` | stops new calls before an upgrade or a backup |
| `locks.py` | locks, their queues, and queries that obey them |
| `commits.py` | the way of a commit through its groups |
| `forwarding.py` | the way of a request to its first group |
| `replica.py` | `Partitioned`, which has all of these |

Sources: Rosenkrantz, Stearns, Lewis, "System Level Concurrency Control for Distributed Database
Systems" (TODS 1978), for locks across sites; Gray, "Notes on Data Base Operating Systems" (1978),
for the linear form of commit; Corbett et al., "Spanner" (OSDI 2012), for logs as participants.
"""
