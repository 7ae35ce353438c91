"""Rehearses a plan: does the coordinated program still do what its original does?

The prover, the audit and the judge ask whether a plan has removed all races.  A plan that never
answers has none.  So the rehearsal runs both programs through a few scripts, one step at a time,
and compares what a user can see.  It reads declarations, and the lines that a plan follows.  It
knows no mechanism, and imports nothing from the planner, the audit or the judge.

It sees harm that a plan adds, but not protection that a plan lacks.

- `declarations.py`: what the author has declared, and what the plan infers or asks for.
- `scripts.py`: makes up the steps.
- `stepped_world.py`: a simulation that takes one step, and then becomes quiescent.
- `original_world.py`: that simulation for the original, with links of many speeds.
- `deviations.py`: the aborts and turns by which a step may differ.
- `laws.py`: what must be equal.
- `rehearse.py`: tries each law on each script, and shortens a script that breaks one.
- `report.py`: the result as text and as data.
"""
