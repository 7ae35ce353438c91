"""Recognises the files that only earlier releases have written.

This code is frozen: it gets repairs, and no features.  `runtime/earlier_releases` reads their
stores.

- `lock_files.py`: finds the services whose lock file of release 0.5.0 may be wrong.
- `plan_choices.py`: the choices and the seals that only old plans have.
"""
