"""The old name of `bloomish.runtime.simulation`."""
