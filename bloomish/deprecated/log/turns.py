"""The old name of `bloomish.programs.log.rounds`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
