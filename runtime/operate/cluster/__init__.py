"""Processes of nodes: started, supervised and stopped."""

from functools import partial

from bloomish.deprecated import moved

__getattr__ = partial(moved, __name__)
