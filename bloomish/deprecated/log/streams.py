"""The name under which stores know `bloomish.programs.protocols.streams`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
