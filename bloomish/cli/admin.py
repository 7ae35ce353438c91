"""`bloomish admin`: the rare repairs.  Those that destroy data ask first on a terminal.

`restore` asks in the same way, but only with `--accept-torn`.
"""

import sys
from collections.abc import Callable, Mapping
from copy import copy
from typing import Any

import click

YES = click.Option(["--yes"], is_flag=True, help="Do not ask before data is destroyed.")


def asking_first(command: click.Command) -> click.Command:
    """Return a repair that shows its dry run on a terminal, and then asks whether to go on."""
    if not any(parameter.name == "dry_run" for parameter in command.params):
        return command
    assert command.callback
    repair: Callable[..., int] = command.callback

    def run(yes: bool, **options: Any) -> int:
        if _destroys_data(options) and not yes and sys.stdin.isatty():
            repair(**options | {"dry_run": True})
            if not click.confirm("Go on?", err=True):
                click.echo("nothing has changed", err=True)
                return 1
        return repair(**options)

    asking = copy(command)
    asking.params = [*command.params, YES]
    asking.callback = run
    return asking


def _destroys_data(options: Mapping[str, Any]) -> bool:
    only_prints = options.get("action") == "list" or options.get("forget") is False
    return not (options["dry_run"] or only_prints or options.get("accept_torn") is False)
