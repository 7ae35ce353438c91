"""The old name of `bloomish.programs.log.versions`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
