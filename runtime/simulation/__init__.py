"""Test a distributed program under many schedules: delays, losses, crashes, partitions.

- `world`: the simulated network, clock and nodes, all in one process.
- `random`: many runs, each with random faults that follow from a seed.
- `coordinated`: does a program with inserted coordination do what its original could have done?
- `rehearsal`: does such a program, step by step, still do what its original does?
- `plan_rehearsal.py`: gives that rehearsal the plan of a target.
- `explore`: every schedule of a small input, instead of some.
- `ldfi`: the few faults that could break a result, found from the reasons for that result.
- `linearizability`: does a recorded history look as if one machine had answered?
- `torture`: real processes that are killed, paused and cut off while clients work.
"""
