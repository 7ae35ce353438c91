"""The old name of `bloomish.programs.log.status`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
