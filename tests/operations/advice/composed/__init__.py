"""A seed composes a cluster, a fault and a mistake.  An operator then follows the printed advice.

- `cases.py` has the shapes, the faults and the mistakes, and plays a case.
- `disasters.py` loses whole groups: two at once, under load, or after disks went back.
- `machines.py` gives each node a disk, a version and a network of its own.
- `help_texts.py` splits what the product prints into messages, and each `help:` into its ways.
- `automatic_operator.py` knows what has happened to the machines, and takes the ways that fit.
- `acknowledged_calls.py` is the oracle.

The operator knows phrases, and no case.  It runs any printed command, and adds any option that an
error names.  It takes a way whose condition it cannot judge when nothing else is left.  Only a new
kind of work at a machine needs a new entry in its `STEPS`.
"""
