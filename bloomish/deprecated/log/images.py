"""The old name of `bloomish.programs.log.snapshots`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
