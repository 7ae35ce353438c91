"""The name under which stores know `bloomish.programs.protocols.sealing`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
