"""A report in the forms that `check --format` names.

- `text_report.py`: the report as text, in one of two lengths.
- `short_report.py`, `full_report.py`: the report on one screen, and all of it.
- `verdict_table.py`: the table of verdicts.
- `cause_ranking.py`: the causes of a report, in the order in which they matter.
- `cause_grouping.py`: the causes of a long report, by component or by file.
- `cost_notes.py`: the notes on rules whose work grows with a table.
- `next_step_hints.py`: the last lines, which say what to do next.
- `text_formatting.py`: the pieces of text that all reports share.
- `json_report.py`: the report as JSON.
- `sarif.py`, `sarif_log.py`: the report as SARIF, for code-review tools.
- `dataflow_diagram.py`, `diagram_colours.py`: a program as boxes and lines, without positions.
- `html_diagram.py`, `dot_diagram.py`: that diagram as a web page, and for Graphviz.
- `service_report.py`: the report on a service.
- `plan_report.py`, `insertion_text.py`: a plan of coordination, and its insertions.
- `shared_table_lines.py`: which shared tables a new node can fetch from its peers.
- `idle_traffic.py`: what an idle cluster sends, if that grows with a table.
"""
