"""The name under which stores know `bloomish.programs.protocols.failure_detector`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
