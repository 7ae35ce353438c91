"""State that the instances of a service share, as Python objects.

Each class here speaks to one of the programs in `bloomish/programs/state`.
"""
