"""The options that say how long a command waits for the nodes of a cluster."""

import click

from bloomish.cli.options import SecondsType
from bloomish.runtime.operate.cluster.node_timeouts import changed_node_timeouts


def replace_node_timeouts(
    context: click.Context, _: click.Parameter, seconds: float | None
) -> float | None:
    """Let each wait for a node take these seconds.  This is a callback of click."""
    if seconds is not None:
        context.find_root().with_resource(changed_node_timeouts(lambda usual: seconds))
    return seconds


def stretch_node_timeouts(context: click.Context, option: click.Parameter, seconds: float) -> float:
    """Lengthen each wait for a node as much as a command's limit.  This is a callback of click."""
    assert isinstance(option.default, int | float)
    factor = max(1.0, seconds / option.default)
    context.find_root().with_resource(changed_node_timeouts(lambda usual: usual * factor))
    return seconds


NODE_TIMEOUT = click.option(
    "--timeout",
    type=SecondsType(0.001),
    expose_value=False,
    callback=replace_node_timeouts,
    help="Wait this many seconds for each answer of a node; by default 3 to 10.",
)
CHANGE_TIMEOUT_OPTION = click.option(
    "--timeout",
    type=SecondsType(0),
    default=60,
    show_default=True,
    callback=stretch_node_timeouts,
    help="Give up after this many seconds. The change may still happen later.",
)
