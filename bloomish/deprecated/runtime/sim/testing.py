"""The old home of `bloomish.simulate`."""

from bloomish.deprecated import warn
from bloomish.entry_points import simulate
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun as Run

__all__ = ["Run", "simulate"]

warn(
    "`bloomish.runtime.sim.testing`",
    "use `bloomish.simulate`, and "
    "`bloomish.runtime.simulation.random.simulate_decorator.SimulatedRun`",
)
