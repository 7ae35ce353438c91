"""Runs a user's decoder, which turns each record into rows for one or several inputs."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from bloomish.lattices.values import truncated_repr
from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.operate.pipes.avro_schemas import AvroRecord
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk, Record, Unreachable

Decoder = Callable[[Record], Any]


class DecodedRow(NamedTuple):
    """A row for an input, in any form that a source may read, and the record that it comes from."""

    input: str
    row: Any
    record: Record
    place: object


def decode_chunk(
    chunk: Chunk, first: int, inputs: Sequence[str], decoder: Decoder | None, skips_blanks: bool
) -> Chunk:
    """Return a chunk whose records are `DecodedRow`.  Its records count from `first` by default.

    Without a decoder, each value is a row of the first input.  Raise Unreachable.
    """
    rows = list[DecodedRow]()
    places = chunk.places or range(first, first + len(chunk.records))
    for value, place in zip(chunk.records, places, strict=True):
        if skips_blanks and isinstance(value, str | bytes) and not value.strip():
            continue
        record = value
        if not isinstance(value, Record):
            record = Record(None, value, {}, None, chunk.partition, place)
        pairs = [(inputs[0], record.value)]
        if decoder is not None and not isinstance(record.value, UnreadableRecord):
            try:
                pairs = _run_decoder(decoder, record, inputs)
            except Unreachable:
                raise
            except Exception as fault:
                why = f"the decoder has failed: {type(fault).__name__}: {fault}"
                pairs = [(inputs[0], UnreadableRecord(why, record.value))]
        rows += (DecodedRow(input, row, record, place) for input, row in pairs)
    return chunk._replace(records=rows, places=(), header="" if decoder else chunk.header)


def _run_decoder(decoder: Decoder, record: Record, inputs: Sequence[str]) -> list[tuple[str, Any]]:
    """Return the inputs and rows of a record.  The schema of Avro stays only with unchanged rows.

    A decoder may have converted a value already.
    """
    value = record.value
    if not isinstance(value, AvroRecord):
        return [*_rows_with_inputs(decoder(record), inputs)]
    pairs = _rows_with_inputs(decoder(record._replace(value=_copy_of(value))), inputs)
    return [(input, value if row == value else row) for input, row in pairs]


def _copy_of(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _copy_of(item) for name, item in value.items()}
    return [*map(_copy_of, value)] if isinstance(value, list) else value


def _rows_with_inputs(returned: Any, inputs: Sequence[str]) -> Iterator[tuple[str, Any]]:
    """Yield what a decoder has returned, as pairs of an input and a row.  Raise ValueError."""
    if returned is None:
        return
    is_single = isinstance(returned, dict | str | bytes) or _is_pair(returned)
    items = [returned] if is_single else returned
    for item in items:
        if isinstance(item, dict) and len(inputs) == 1:
            yield inputs[0], item
        elif not _is_pair(item):
            raise ValueError(f"{truncated_repr(item)} is no pair of an input's name and a row")
        elif item[0] not in inputs:
            raise ValueError(f"the source feeds {','.join(inputs)}, not {truncated_repr(item[0])}")
        else:
            yield item


def _is_pair(item: object) -> bool:
    return isinstance(item, tuple) and len(item) == 2 and isinstance(item[0], str)


def with_text(record: Any, encoding: str) -> Any:
    """Return a record with its bytes as text, or why it is unreadable."""
    if isinstance(record, Record):
        return record._replace(value=with_text(record.value, encoding))
    try:
        return record.decode(encoding) if isinstance(record, bytes) else record
    except UnicodeError:
        return UnreadableRecord(f"it is not {encoding.upper()}", record)
