"""The whole protocol of a replica."""

from bloomish.programs.serving.escrow import Escrow
from bloomish.programs.serving.reads import LatestReads
from bloomish.programs.serving.scheduling import Scheduling


class Serving(LatestReads, Scheduling, Escrow):
    """A replica of a service, without the rules of its operations."""
