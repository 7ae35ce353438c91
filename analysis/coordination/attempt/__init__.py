"""A plan while it is made.

- `plan_in_progress.py`: what is inserted so far, and which points are still open.
- `mechanism.py`: what every mechanism defines.
"""
