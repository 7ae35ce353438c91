"""The old modules of `bloomish.programs.serving.partitions`."""
