"""The class that `bloomish client` writes."""

import types
from typing import Any

import pytest

from bloomish import launch
from bloomish.cli.main import main
from tests.runtime.node.support import HERE, async_test

DESK = str(HERE / "desk.py")


def written(capsys: pytest.CaptureFixture[str], *arguments: str) -> Any:
    """Return the module that the command prints."""
    with pytest.raises(SystemExit, match="0"):
        main(["client", *arguments])
    module = types.ModuleType("written")
    exec(capsys.readouterr().out, module.__dict__)
    return module


@pytest.mark.slow
def test_it_has_a_method_for_each_input_and_knows_the_answers(
    capsys: pytest.CaptureFixture[str],
) -> None:
    module = written(capsys, DESK)

    @async_test
    async def play() -> None:
        async with launch(DESK, coordinate=False) as cluster, cluster.connect("desk-0") as node:
            desk = module.Desk(node)
            assert await desk.draw() == module.Drawn(number=1)
            assert await desk.borrow(title="Dune") == module.Borrowed("Dune")
            await desk.bring("Dune")
            assert (await desk.borrow("Dune", timeout=5)).title == "Dune"

    play()


def test_which_outputs_answer_follows_from_the_rules(capsys: pytest.CaptureFixture[str]) -> None:
    module = written(capsys, "bloomish.programs.maelstrom.lin_kv", "--blocking")
    assert module.KeyValue.write.__annotations__["return"] == "None"
    desk = written(capsys, DESK)
    assert desk.Desk.draw.__annotations__["return"] == "Drawn"
    assert desk.Desk.borrow.__annotations__["return"] == "Borrowed"
