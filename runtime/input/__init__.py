"""Rows that come from files and from the command line.

From text to rows:

- `row_reader.py`: reads the rows of a file for `--feed`, and writes rows for `--watch`.
- `record_splitting.py`, `csv_layout.py`: split lines into cells, and find the separator and header.
- `plain_lines.py`: lets the engine read the plain lines of a table, for `load`.
- `cell_parsing.py`, `time_parsing.py`, `day_parsing.py`: read cells as values, times and days.
- `json_values.py`, `json_fields.py`: values as JSON, and JSON objects as columns and records.
- `postgresql_reader.py`, `postgresql_writer.py`: the formats of PostgreSQL's `COPY`.

Streams:

- `record_parsing.py`: reads the records of a source as rows.
- `source_positions.py`: how far a source has read each partition.
- `late_row_detection.py`, `timestamp_outliers.py`: find late rows, and rows with a wrong time.
- `tombstone_defaults.py`: values for the fields that a delete lacks.
- `end_of_input.py`: tells a program that a finite input is complete.
"""
