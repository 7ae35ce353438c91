"""The options that say how to read times."""

from datetime import tzinfo

import click

from bloomish.runtime.input.time_parsing import UNITS, parse_time_zone


def _parse_time_zone(
    context: click.Context, option: click.Parameter, name: str | None
) -> tzinfo | None:
    try:
        return None if name is None else parse_time_zone(name)
    except ValueError as fault:
        raise click.BadParameter(str(fault)) from None


TIME_ZONE = click.option(
    "--time-zone",
    metavar="ZONE",
    callback=_parse_time_zone,
    help="The zone of times that name none: UTC, +01:00 or Europe/Berlin.",
)
TIME_UNIT = click.option(
    "--time-unit",
    type=click.Choice([*UNITS]),
    help="The unit of times that are numbers. They count from 1970.",
)
