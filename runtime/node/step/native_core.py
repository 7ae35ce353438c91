"""A core whose ordinary decisions the engine makes, for simulations.

On a real machine, the native loop takes most steps, with the core in `engine/src/node/core.rs`.
This class lets that core decide in virtual time, too: which frames leave early, which wait, and
whether the disk must sync first.  Python takes the same unusual steps as on a real machine.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from bloomish import _engine, ir
from bloomish.runtime.evaluate.evaluator import Series, TickFailed
from bloomish.runtime.evaluate.local_fault_classification import WATCH
from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator
from bloomish.runtime.node.step.core import (
    Core,
    CoreConfig,
    FrameBuffer,
    StepResult,
    SyncPolicy,
    UnsavedState,
    Writes,
)
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.node.step.native_delivery import NativeDelivery


class NativeStep(NamedTuple):
    """What the engine's core has done and decided."""

    done: Series | TickFailed
    number: int
    early: Frames
    unsaved: tuple[bool, bool, bool, Writes]
    waiting: tuple[Frames, Frames, int]
    is_urgent: tuple[bool, bool] | None
    """Whether the disk must sync before anything leaves, as a pair: if no client sees these ticks,
    and if some client does.

    None if the step is unusual, so that Python decides.
    """


class NativeCore(Core):
    """Takes the arguments of a `Core`, with the engine as its evaluator."""

    def __init__(self, program: ir.Program, evaluator: NativeEvaluator, config: CoreConfig) -> None:
        super().__init__(program, evaluator, replace(config, is_lent=True))
        assert isinstance(self.delivery, NativeDelivery)
        self._native = _engine.NativeCore(evaluator.engine, self.delivery, self.policy)

    def knows(self, node: str) -> bool:
        """Tell the engine whether a node belongs to the cluster."""
        return node in self.config.nodes

    def tick(
        self, now: float, is_seen: Callable[[Series], bool], done: Series | TickFailed | None = None
    ) -> StepResult:
        """Do what `Core.tick` does."""
        step = self._run_native_step(now) if done is None else None
        if step is None:
            return super().tick(now, is_seen, done)
        unsaved = UnsavedState._make(step.unsaved)
        self.resume_from_native(step.number, unsaved, 0, FrameBuffer(*step.waiting))
        self.write_buffer.changes += unsaved.writes
        if step.early:
            self.config.send_early(step.early)
        ready = super().tick(now, is_seen, step.done)
        if step.is_urgent is not None and ready.sync is not SyncPolicy.NO:
            is_urgent = self.write_buffer.sync_is_due = step.is_urgent[is_seen(ready.done)]
            ready.sync = SyncPolicy.NOW if is_urgent else SyncPolicy.SOON
        return ready

    def _run_native_step(self, now: float) -> NativeStep | None:
        """Let the engine take the ticks, unless the native loop would leave them to Python."""
        unsaved = self.write_buffer
        unsent = self._frame_buffer
        if self.needs_python or unsent.held or unsent.early:
            return None
        if self.replica.seconds_until_log_check(now) <= 0:
            return None
        flags = unsaved.must_sync, unsaved.unsynced, unsaved.has_voted
        watching = WATCH.set(self.recovery.watch)
        try:
            step = self._native.step(self, now, flags)
        finally:
            WATCH.reset(watching)
        return None if step is None else NativeStep._make(step)
