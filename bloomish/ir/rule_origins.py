"""The values of `Rule.origin` that both the planner and the runtime must know.

Stores hold these texts, so they never change.
"""

DELIVERY = "coordination: delivery"
ORDER = "coordination: order"
ATOMIC_COMMIT = "coordination: atomic commit"
OUTPUT_DEDUPLICATION = "coordination: one voice"
