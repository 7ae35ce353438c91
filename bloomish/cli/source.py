"""`bloomish source`: feeds a running cluster, and goes on where it has stopped."""

import asyncio
import math
import shlex
import signal
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from datetime import tzinfo

import click

from bloomish.cli.encoding_option import ENCODING
from bloomish.cli.options import CLUSTER_FILE, REPORT_FORMAT, IntegerType, SecondsType
from bloomish.cli.printing import report
from bloomish.cli.time_zone_and_unit_options import TIME_UNIT, TIME_ZONE
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.pipes.dropped_row_notices import DROPPED
from bloomish.runtime.operate.pipes.endpoint_lookup import resolve_decoder, resolve_source
from bloomish.runtime.operate.pipes.record_admission import SourceOptions
from bloomish.runtime.operate.pipes.source_runner import SourceBinding, StopConditions, run_sources

NOT_INSERTED = ("late", "implausible", "unreadable", "rejected", DROPPED)


def print_notice(text: str) -> None:
    """Print a line for people.  It may have the text of a record."""
    click.echo(escape_control_characters(text), err=True)


@contextmanager
def counts_printed_on_exit(noun: str, first: str, *others: str) -> Iterator[Counter[str]]:
    """Yield some counts.  Print them at the end, also if Ctrl-C or SIGTERM ends the command."""
    counts = Counter[str]()

    def tell() -> None:
        more = (f"{counts[kind]:,} {kind}" for kind in others if counts[kind])
        text = ", ".join([f"{pluralize(counts[first], noun)} {first}", *more])
        report(text, **{kind.split()[0]: counts[kind] for kind in (first, *others)})

    def terminate(number: int, _: object) -> None:
        signal.signal(number, signal.SIG_DFL)
        try:
            tell()
        finally:
            signal.raise_signal(number)

    with ExitStack() as stack:
        with suppress(ValueError):  # only the main thread gets signals
            stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, terminate))
        try:
            yield counts
        except BaseException:
            if counts.total():
                tell()
            raise
    tell()


@click.command()
@click.argument("pairs", metavar="[NODE:]INPUT=PLACE...", nargs=-1, required=True)
@CLUSTER_FILE
@NODE_TIMEOUT
@click.option(
    "--lateness",
    type=SecondsType(),
    metavar="NUMBER",
    help="How far a row may be behind an earlier row of its partition: in the unit of the time "
    "column, or in seconds for dates. An input with a watermark needs this, or --end.",
)
@click.option(
    "--max-jump",
    type=SecondsType(),
    metavar="NUMBER",
    help="Hold back a row whose time jumps ahead by more than this, until the next rows show "
    "whether that time is right. By default 3,600, or 100 times the lateness if that is more; "
    "`inf` holds no row.",
)
@click.option(
    "--id",
    "id_column",
    default="",
    metavar="COLUMN",
    help="Fill this int column with a number for each record, so that equal records all count.",
)
@click.option(
    "--decode",
    "decoders",
    multiple=True,
    metavar="[INPUT=]FILE.py:NAME",
    help="A function that turns each record into rows. With INPUT, only for the sources of that "
    "input. A source with a decoder may feed several inputs: order,refund=PLACE.",
)
@click.option(
    "--idle-after",
    "idle_times",
    multiple=True,
    metavar="[INPUT=]SECONDS",
    help="Let the watermark go on without a partition that has had no row for this long. Results "
    "then depend on timing. With INPUT, only for the sources of that input.",
)
@click.option(
    "--allow-unreadable",
    is_flag=True,
    help="Go on even if nearly all first records of a new source are unreadable.",
)
@click.option("--until-quiet", is_flag=True, help="Stop when there is nothing more to read.")
@click.option(
    "--end", is_flag=True, help="Like --until-quiet, but then end the input: all windows close."
)
@click.option(
    "--name",
    help="The name under which the node stores the position; by default that of the file or topic.",
)
@click.option(
    "--max-waiting",
    type=IntegerType(1),
    default=StopConditions.max_waiting,
    show_default=True,
    help="Wait while a node keeps more results than this for a sink.",
)
@TIME_ZONE
@TIME_UNIT
@ENCODING
@REPORT_FORMAT
def source(
    pairs: Sequence[str],
    cluster_file: str,
    lateness: float | None,
    max_jump: float | None,
    id_column: str,
    decoders: Sequence[str],
    idle_times: Sequence[str],
    allow_unreadable: bool,
    until_quiet: bool,
    end: bool,
    name: str | None,
    max_waiting: int,
    time_zone: tzinfo | None,
    time_unit: str | None,
    encoding: str | None,
) -> int:
    """Feed a running cluster from a growing file or a Kafka topic, exactly once.

    \b
    Examples:
        bloomish source click=clicks.jsonl --lateness 30 --cluster cluster.toml
        bloomish source click=kafka://127.0.0.1:9092/clicks --lateness 30 --cluster cluster.toml

    PLACE is a file of JSON lines or CSV, kafka://HOST:PORT/TOPIC, or FILE.py:NAME for a source of
    your own. The node stores the position in the same commit as the rows. So after a kill, run the
    same command again. The command waits for nodes that are down.

    Exit status: 0 if all records have become rows or are held, 1 if some were late, implausible,
    unreadable or rejected, or if a node has dropped rows meanwhile.
    """
    if name and len(pairs) > 1:
        raise click.UsageError("--name is for a single source.")
    if lateness == float("inf"):
        raise click.UsageError("--lateness must be finite. With --end, you can leave it out.")
    feedings = [_parse_source_argument(pair, end) for pair in pairs]
    feedings = _with_input_options(feedings, decoders, idle_times)
    for feeding in feedings:
        feeding.source.encoding = encoding or feeding.source.encoding
    feedings[0].source.name = name or feedings[0].source.name
    reading = SourceOptions(lateness, max_jump, TimeParser(time_zone, time_unit), id_column)
    stop = StopConditions(until_quiet or end, end, max_waiting, allow_unreadable)
    file = ClusterFile.read(cluster_file)
    with counts_printed_on_exit("row", "inserted", *NOT_INSERTED, "repeated") as counts:
        asyncio.run(run_sources(file, feedings, reading, stop, print_notice, counts))
    others = any(counts[kind] for kind in NOT_INSERTED)
    if others:
        command = f"bloomish rejected --cluster {shlex.quote(cluster_file)}"
        print_notice(f"  help: `{command}` prints the latest of these rows")
    return 1 if others else 0


def _parse_source_argument(pair: str, is_whole: bool) -> SourceBinding:
    left, _, place = pair.partition("=")
    who, _, names = left.rpartition(":")
    input, *others = inputs = names.split(",")
    if not (all(inputs) and place) or "/" in left or len({*inputs}) < len(inputs):
        raise BloomishError(
            "a source is [NODE:]INPUT=PLACE", fix="write it like click=clicks.jsonl"
        )
    return SourceBinding(who, input, resolve_source(place, is_whole), tuple(others))


def _with_input_options(
    bindings: Sequence[SourceBinding], decoders: Sequence[str], idle_times: Sequence[str]
) -> list[SourceBinding]:
    """Give each source its decoder, and the time after which its partitions are idle."""
    places = _values_for_sources("--decode", decoders, bindings)
    seconds = _values_for_sources("--idle-after", idle_times, bindings)
    loaded = {place: resolve_decoder(place) for place in dict.fromkeys(places) if place}
    completed = []
    for binding, place, text in zip(bindings, places, seconds, strict=True):
        if binding.other_inputs and not place:
            raise BloomishError(
                f"the source of {binding.input} feeds several inputs, so it needs a decoder",
                fix="add `--decode FILE.py:NAME`",
            )
        idle_after = SecondsType().convert(text, None, None) if text else None
        if idle_after == math.inf:
            idle_after = None
        completed.append(binding._replace(decoder=loaded.get(place), idle_after=idle_after))
    return completed


def _values_for_sources(
    option: str, given: Sequence[str], bindings: Sequence[SourceBinding]
) -> list[str]:
    """Return the value that an option `[INPUT=]VALUE` has for each source, or ""."""
    values = dict[str, str]()
    fed = [(binding.input, *binding.other_inputs) for binding in bindings]
    for text in given:
        names, _, value = text.rpartition("=")
        for name in names.split(","):
            if name and not any(name in inputs for inputs in fed):
                raise click.UsageError(f"{option}: no source of this command feeds {name!r}.")
            if values.setdefault(name, value) != value or not value:
                raise click.UsageError(f"{option} needs one value for each input.")
    return [next((values[name] for name in (*inputs, "") if name in values), "") for inputs in fed]
