"""Recorded runs, and their pictures."""

from functools import partial

from bloomish.deprecated import moved

__getattr__ = partial(moved, __name__)
