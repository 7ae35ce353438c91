"""The name under which stores know `bloomish.programs.protocols.transactions`."""

from bloomish.deprecated import become_moved

become_moved(__name__)
