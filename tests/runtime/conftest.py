"""The evaluators on which a test of the semantics runs."""

import logging
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import Any

import pytest

from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.operate.export.wheel import build_wheel

Make = Callable[..., Evaluator]
_first_wheel = cache(build_wheel)


@pytest.fixture(
    params=[
        "reference",
        pytest.param(
            "engine",
            marks=pytest.mark.skipif(
                not is_engine_built(), reason="the engine (bloomish._engine) was not built here"
            ),
        ),
    ]
)
def make(request: pytest.FixtureRequest) -> Make:
    """Return a function that makes an evaluator: `make(Vote, node="voter-0", voter=[...])`."""

    def made(
        program: type[Any], node: str = "node-0", seed: int = 0, **rosters: Sequence[str]
    ) -> Evaluator:
        compiled = compile(program)
        return make_evaluator(
            compiled.program,
            compiled.externals,
            node=node,
            rosters=rosters,
            seed=seed,
            which=request.param,
        )

    return made


@pytest.fixture(scope="module")
def quiet_log() -> Iterator[None]:
    """Hide log messages about broken connections while a test breaks them on purpose."""
    logger = logging.getLogger("bloomish")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    yield
    logger.setLevel(level)


@pytest.fixture
def one_wheel(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let all exports for Kubernetes share a wheel, because packing one takes a second."""
    monkeypatch.setattr("bloomish.runtime.operate.export.kubernetes.build_wheel", _first_wheel)


@pytest.fixture
def unhurried(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let no clock end a series of ticks, because a busy machine may pause a test at any time."""
    for limit in ("SERIES_SECONDS", "WHOLE_SERIES_SECONDS"):
        monkeypatch.setattr(f"bloomish.runtime.node.step.core.{limit}", 1e6)
    monkeypatch.setattr("bloomish.runtime.store.store.SLOW_SYNC", 1e6)
