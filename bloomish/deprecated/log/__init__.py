"""Old modules of `bloomish.programs`, which imports them as its own."""
