"""The old home of `bloomish.simulate`."""

from bloomish.deprecated import warn
from bloomish.runtime.simulation.random.testing import SimulatedRun as Run
from bloomish.runtime.simulation.random.testing import simulate

__all__ = ["Run", "simulate"]

warn(
    "`bloomish.runtime.sim.testing`",
    "use `bloomish.simulate`, and `bloomish.runtime.simulation.random.testing.SimulatedRun`",
)
