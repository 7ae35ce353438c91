"""The old modules of `bloomish.programs.serving`, which looks for its modules here, too.

Their classes were one chain of subclasses.  Each now stands for the whole protocol.  Stores name
the functions of the protocol by these modules.
"""

FORMER_NAMES = {
    "open_attempt": "started",
    "pending_call": "live",
    "row_pause": "tries",
    "schedule": "scheduled",
    "valid_right": "holding",
}
"""Maps each collection that `status` reads to its name in the stored rules of earlier releases."""
