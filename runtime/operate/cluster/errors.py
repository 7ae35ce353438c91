"""What can go wrong when a cluster is launched."""

from bloomish.ir.errors import BloomishError


class StartFailed(BloomishError):
    """A node did not start; the text says which one and why."""
