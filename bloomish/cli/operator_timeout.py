"""Runs a change that an operator has ordered, and reports if `--timeout` ends first."""

import asyncio
from collections.abc import Coroutine
from typing import Any

from bloomish.cli.printing import print_notice
from bloomish.ir.errors import Message


def run_change_with_timeout(
    change: Coroutine[Any, Any, None], timeout: float, advice: str = "see `bloomish status`"
) -> int:
    """Run `change`, and return the exit status: 1 if it raises TimeoutError, else 0."""
    try:
        asyncio.run(change)
    except TimeoutError:
        print_notice(Message(f"not done within {timeout:g} s", advice))
        return 1
    return 0
