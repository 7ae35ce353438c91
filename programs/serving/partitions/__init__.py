"""The modules of a partitioned service: each group of replicas has its own log, and its own keys.

Every call enters the log of the lowest group that has one of its keys, its *first group*. A call
with keys in several groups is a *commit*. No call of such a service is free.

| file | what it does |
|---|---|
| `forwarding.py` | brings a request to its first group |
| `probes.py` | keeps a commit out of the log while one of its groups does not answer |
| `locks.py` | decides whether a call may have its keys now; queries obey locks, too |
| `commits.py` | takes a commit through its groups, and runs it |
| `endings.py` | applies the result of a commit in each group, and answers |
| `releases.py` | ends the locks of a commit that is stuck, and lists the commits that may be torn |
| `journals.py` | remembers successful commits, for the restore of another group |
| `debts.py` | gets a command from the log of one group into that of another, once |
| `copies.py` | keeps a copy of some tables of group 0 in every group |
| `contacts.py` | says which node of another group gets a message |
| `closings.py` | stops new calls before an upgrade or a backup |
| `migrations.py` | lets all groups migrate, or none |
| `keys.py`, `records.py` | the keys of a call; the commands that groups exchange |
| `cuts.py` | says whether the stores of several groups have the same commits |
| `tears.py` | lets a saved group go on, although it lacks some commits |
| `joint_tears.py` | does the same for the saved states of all groups |
| `forks.py` | finds the commits in which the groups of two histories differ |
| `older_disks.py` | finds the commits that one group has forgotten, although the debts agree |
| `stuck.py` | finds the commits that need an operator |

Sources: Rosenkrantz, Stearns, Lewis, "System Level Concurrency Control for Distributed Database
Systems" (TODS 1978), for locks across sites; Gray, "Notes on Data Base Operating Systems" (1978),
for the linear form of commit; Corbett et al., "Spanner" (OSDI 2012), for logs as participants.

A commit takes this way through the modules. `programs/serving/__init__.py` explains the transcript.

The client calls `transfer(4, 0, 30)`. The group `bank0` has account 4, and `bank1` has account 0.
The transcript shows the leaders of the two groups.

    bank0-0: round_command(call) passing_commit new_debt(visit)
    bank0-0: key_lock(4)
    bank1-0: round_command(visit) deciding_commit new_debt(finish) own_ending
    bank1-0: balance(0, 130)
    bank0-0: round_command(finish) own_ending reply(ok)
    bank0-0: -key_lock balance(4, 70)
    bank1-0: round_command(paid)
    bank0-0: round_command(paid)

1. **Enter the first group** (`forwarding.py`). The node that gets the request forwards it to the
   lowest-numbered group that has one of its keys. There it waits until a *probe* has passed its
   other groups (`probes.py`), and then enters the log as an ordered call.
2. **Claim the keys** (`locks.py`). If one of the keys is locked, or other calls wait for it, the
   call becomes a `blocked_call`, and waits in the base.
3. **Lock and pass on** (`commits.py`). The `passing_commit` gets a `key_lock` on each key here, and
   carries the rows that it reads on to the next group. It visits its groups in ascending order.
   Each move to the next group is a `new_debt`: a command that one group must deliver to the log of
   another group (`debts.py`). This cross-group command carries its group's time. If that is far
   ahead, the receiving leader lowers it before it logs the command.
4. **Decide.** One group runs the `deciding_commit` in its log. Usually that is the last group,
   which then needs no lock. The exception is a call that may read an unbounded number of rows under
   one key. These rows may be too many to carry to another group, so the group of that key decides.
   Otherwise group 0 decides a call that locks the shared tables.
5. **End** (`endings.py`). Each group gets its `own_ending`: the result, and its writes. Applying it
   unlocks the keys. The first group remembers the result, and replies. Later, each group records in
   its log that its commands for other groups have been delivered.

Only the deciding group knows whether a commit has run. So only that group may end a lock by itself
if another group falls silent (`releases.py`). Each lock names its attempt, so a late command of one
attempt cannot use the lock of the next.
"""
