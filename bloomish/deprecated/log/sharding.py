"""The name under which stores know `bloomish.programs.protocols.sharding`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
