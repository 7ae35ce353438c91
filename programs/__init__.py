"""Protocols and applications written in the language: one file each, each citing its source."""

from bloomish.deprecated import log as _moved

__path__ += _moved.__path__
