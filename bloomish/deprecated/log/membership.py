"""The old name of `bloomish.programs.log.membership`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
