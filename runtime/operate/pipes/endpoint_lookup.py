"""Finds the source or the sink that a path, a URL or `FILE.py:NAME` stands for."""

import re
from pathlib import Path
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.operate.pipes.file_pipes import FileSink, FileSource
from bloomish.runtime.operate.pipes.record_decoding import Decoder
from bloomish.runtime.operate.pipes.source_sink_interface import Sink, Source
from bloomish.targets.module_loading import run_file

OWN = re.compile(r"(.+\.py):(\w+)")
SQLITE = (".sqlite", ".sqlite3", ".db")


def resolve_source(place: str, is_whole: bool) -> Source:
    """Return the source for a place.  If it `is_whole`, the input ends with its last record."""
    if place.startswith("kafka://"):
        from bloomish.runtime.operate.pipes.kafka import KafkaSource  # it needs an extra

        return KafkaSource(place, is_whole)
    if found := OWN.fullmatch(place):
        source: Source = _load_user_endpoint(found[1], found[2], Source)
        source.name = found[2] if source.name == Source.name else source.name
        return source
    if "://" in place:  # the error of a missing file would show a password in the URL
        raise BloomishError(
            "no source reads from such a place",
            fix="name a file, a URL that begins with kafka://, or a class of your own as "
            "FILE.py:NAME",
        )
    return FileSource(place, is_whole)


def resolve_decoder(place: str) -> Decoder:
    """Return the function that `FILE.py:NAME` names."""
    found = OWN.fullmatch(place)
    decoder: Decoder | None = _find_user_callable(found[1], found[2]) if found else None
    if decoder is None:
        raise BloomishError(
            f"--decode: {place} is no function", fix="name a file and a function: decode.py:decode"
        )
    return decoder


def resolve_sink(place: str, table: str) -> Sink:
    """Return the sink for a place.  `table` replaces the output's name in a database."""
    from bloomish.runtime.operate.pipes.database_sinks import PostgresqlSink, SqliteSink

    if place.startswith(("postgresql://", "postgres://")):
        return PostgresqlSink(place, table)
    if "://" not in place and place.lower().endswith(SQLITE):
        return SqliteSink(place, table)
    if table:
        raise BloomishError("--table is for SQLite and PostgreSQL", fix="leave it out")
    if place.startswith("kafka://"):
        from bloomish.runtime.operate.pipes.kafka import KafkaSink  # it needs an extra

        return KafkaSink(place)
    if found := OWN.fullmatch(place):
        sink: Sink = _load_user_endpoint(found[1], found[2], Sink)
        return sink
    if "://" not in place and place.lower().endswith((".jsonl", ".ndjson")):
        return FileSink(place)
    raise BloomishError(
        "no sink writes to such a place",
        fix="name a file that ends in .jsonl or .sqlite, a URL "
        "that begins with postgresql:// or kafka://, or a class of your own as FILE.py:NAME",
    )


def _find_user_callable(file: str, name: str) -> Any:
    """Return a class or a function of a user's file, or None."""
    found = getattr(run_file(Path(file)), name, None) if Path(file).is_file() else None
    return found if callable(found) else None


def _load_user_endpoint(file: str, name: str, kind: type[Any]) -> Any:
    """Return what a class or a function in a user's file makes without arguments."""
    make = _find_user_callable(file, name)
    if make is None or not isinstance(made := make(), kind):
        raise BloomishError(
            f"{file}:{name} makes no {kind.__name__}",
            fix="name a subclass of "
            f"`bloomish.pipes.{kind.__name__}`, or a function that returns an object of one",
        )
    return made
