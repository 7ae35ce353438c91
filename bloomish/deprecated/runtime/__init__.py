"""Old modules of `bloomish.runtime`, which imports them as its own."""
