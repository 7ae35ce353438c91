"""The values of `Rule.origin` that both the planner and the runtime must know.

Stores hold these texts, so they never change.
"""

DELIVERY = "coordination: delivery"
ORDER = "coordination: order"
SEAL = "coordination: seal"
ATOMIC_COMMIT = "coordination: atomic commit"
OUTPUT_DEDUPLICATION = "coordination: one voice"
WHOLE_MESSAGES = "coordination: whole messages"
INFERRED_WHOLE_MESSAGES = "coordination: inferred whole messages"
"""The same rules, if a channel lacks `fifo=True`."""
EVERY_CALL = "every_call"
"""A guard's rule, copied for one operation or query."""
OR_REFUSE = "or_refuse"
"""The refusal of a missing row that the user has asked for."""
