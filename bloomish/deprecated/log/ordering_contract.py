"""The old name of `bloomish.programs.log.contract`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
