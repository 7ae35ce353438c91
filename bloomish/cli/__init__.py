"""The command line: one file per command, which holds its options and its body.

`main.py` finds a command, runs it and returns its exit status.  The commands:

- `new/`, `demo/`, `book/`: a project to start from, a demonstration, and the book's systems.
- `check.py`, `coordinate.py`, `prove.py`, `ask.py`, `show.py`: analyse or print a program.
- `sim.py`, `explore.py`, `ldfi.py`, `torture.py`, `maelstrom.py`: test a program under faults.
- `history.py`, `trace.py`: judge or draw a recorded run.
- `run.py`, `node.py`, `serve.py`, `repl.py`: run a cluster, a node, the HTTP API, or single ticks.
- `call.py`, `query.py`, `why.py`, `why_not.py`, `client.py`: use a running cluster.
- `load.py`, `exec.py`: change the rows of a running service.
- `source.py`, `sink.py`, `idle.py`, `rejected.py`: connect files and topics to a cluster.
- `certificates.py`, `export.py`, `found.py`, `members.py`, `status.py`: deploy and watch a cluster.
- `backup.py`, `restore.py`, `data.py`: copy its data.
- `admin.py`: lets the rare repairs ask before they destroy data.
- `repair.py`, `give_up.py`, `reset_time.py`: repair a cluster.
- `lost_calls.py`: list the free calls that were answered, and never reached the log.
- `commits.py`: list, unlock and dismiss the cross-group commits that are stuck or torn.
- `skip.py`: let a window close without the aggregate groups on which its rule fails.
- `lsp.py`: the language server for editors.
- `accept_version.py`, `drop_hidden.py`: finish an upgrade or a rollback.

Parts of single commands:

- `check_options.py`, `check_output.py`: the options and the report of `check`.
- `upgrade_check.py`, `counterexample_output.py`: `check --against` and `check --witness`.
- `service_plan_output.py`: what `coordinate` prints for services.
- `partition_proposal_output.py`: what `check --homes` prints.
- `run_output.py`, `terminal_dashboard.py`: what `run` prints.
- `interactive_input.py`, `hot_reload.py`: rows that a user types during `run`, and `run --reload`.
- `fork_server.py`: the process of which the nodes of `run` and `launch` are forks.
- `attached_repl.py`: `repl` at a running node or a stopped store.

Shared by several commands:

- `options.py`, `timeout_options.py`, `time_zone_and_unit_options.py`, `encoding_option.py`,
  `web_options.py`: common
  options.
- `row_source_options.py`: the options that name a node or a store to read.
- `printing.py`, `result_formatting.py`: common output, and rows as a table, CSV or JSON.
- `advice.py`: adds `--cluster` to the commands that a `help:` names.
- `progress.py`, `terminal_escaping.py`: the line of progress, and escapes for control characters.
- `program_diagrams.py`, `notebook_display.py`: pictures of programs, and results in a notebook.
- `operator_timeout.py`, `load_and_exec_errors.py`: report a change that has timed out, or an edit
  that has failed.

To add a command, write a file here, and its summary in `main.py`.  The summary of a rare repair
goes into `REPAIRS`.  The file only parses options, and prints with `printing.py`.  Any computation
belongs in `analysis` or `runtime`.

A command that waits for a node takes an option from `timeout_options.py`, and calls
`node_timeout()` of `runtime/operate/cluster/node_timeouts.py`.

A `help:` that names a command needs a scenario in `tests/operations/advice`, which follows the
advice as it is printed.  The suite fails without one.  The campaign of `composed/` there then
follows the advice in all shapes of cluster.
"""
