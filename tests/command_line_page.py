"""Write docs/reference/command-line.md from the commands themselves.

    python -m tests.command_line_page

A test holds the page to this.
"""

import inspect
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import click

from bloomish.cli.main import COMMANDS, REPAIRS, admin, bloomish, spelling

PAGE = Path(__file__).parent.parent / "docs" / "reference" / "command-line.md"
HEAD = """\
# The command line

<!-- made by `python -m tests.command_line_page` -->

`bloomish` and `python -m bloomish` are the same. A TARGET names a program. It is
`path/to/file.py[:Name]` or `package.module[:Name]`, where Name is a Program class or a Cluster,
or it is a `.ded`, `.sql` or `.dl` file. Without a Name, it means the Cluster of the module, or its
only Program. `bloomish --version` says which evaluator runs programs.

`bloomish COMMAND --help` describes a command, and has more examples than this page.

A long command shows its progress on standard error, and says if it runs on the slow reference
evaluator. If standard error is a file or a pipe, the command writes one line every ten seconds.
`BLOOMISH_PROGRESS_SECONDS` changes that time, and `inf` turns these lines off.

If a command writes to a symbolic link, the link stays, and the file that it leads to is written.
On a full disk, an earlier file keeps its content, and the error names the file. Files that belong
together, such as those of an export, are then all left as they were. The exception is a running
node's trace, which is written in place. On a full disk, the node reports that trace records are
lost, and goes on.

A command waits 3 to 10 seconds for each answer of a node, or as long as `--timeout` says. For a
command that changes something, `--timeout` limits all its work instead. Doubling that limit also
doubles the wait for each node. `source` and `sink` never give up: they wait for a node that is
down.

`bloomish admin` has the rare repairs. On a terminal, a repair that destroys data first says what it
would do, and asks for confirmation. `--yes` skips that question, and `--dry-run` changes nothing.
Without a terminal, no repair asks. `restore --accept-torn` asks in the same way.

Each command that reports a result has `--format json`. The other commands serve until they are
stopped (`node`, `serve`, `lsp`, `repl`), or print a text to read or to save (`book`, `client`).

To complete commands and options with the Tab key, put this into your shell's start-up file:

| shell | line |
|---|---|
| Bash | `eval "$(_BLOOMISH_COMPLETE=bash_source bloomish)"` |
| Zsh | `eval "$(_BLOOMISH_COMPLETE=zsh_source bloomish)"` |
| fish | `_BLOOMISH_COMPLETE=fish_source bloomish \\| source` |

Every command ends with one of these statuses:

| status | meaning |
|---|---|
| 0 | success: the answer is yes, or the command only had to do something |
| 1 | no: something is wrong, as described below |
| 3 | no answer: a limit was reached first, or nothing was put to the test |
| 4 | only `status`: the nodes work, but their stored plan has a known fault |
| 2 | the input is wrong: an option, a file or a program |
| 70 | a bug in bloomish; with `BLOOMISH_TRACEBACK=1` the traceback is printed |
| 74 | reading or writing failed, for example because the disk is full |
| 130, 143 | stopped by Ctrl-C, or by SIGTERM |
| 141 | the reader of a pipe is gone, as in `bloomish show programs/kvs.py \\| head` |
"""
SHARED = """
## Shared options

Several commands have these options. Each command's section lists the ones that apply. Defaults are
in brackets.

"""
GUIDES = {
    "ask": "../how-to/ask.md",
    "backup": "../how-to/backup.md",
    "book": "../../programs/book/README.md",
    "call": "../how-to/query.md#make-a-call",
    "certificates": "../how-to/tls.md",
    "check": "verdicts.md",
    "commits": "../how-to/site-is-down.md",
    "coordinate": "../how-to/coordinate.md",
    "drop-hidden": "../how-to/roll-back.md#keep-or-delete-the-hidden-data",
    "exec": "../how-to/change-rows.md#repair-rows-with-sql",
    "explore": "../how-to/explore.md",
    "export": "../how-to/deploy.md",
    "found": "clusters.md#founding-a-cluster",
    "give-up": "../how-to/faults.md#a-command-that-a-replica-cannot-finish",
    "history": "history.md",
    "idle": "pipes.md#idle-partitions",
    "ldfi": "ded.md#fault-injection",
    "load": "../how-to/change-rows.md",
    "lost-calls": "../how-to/faults.md#calls-that-never-reached-the-log",
    "lsp": "../how-to/editor.md",
    "maelstrom": "../how-to/maelstrom.md",
    "members": "../how-to/add-replicas.md",
    "node": "../how-to/operate.md",
    "prove": "../how-to/prove.md",
    "query": "../how-to/query.md",
    "reset-time": "../how-to/faults.md#correct-a-wrong-clock",
    "restore": "../how-to/backup.md#restore-a-backup",
    "run": "../how-to/feed-and-watch.md",
    "sim": "../how-to/simulate.md",
    "sink": "sinks.md",
    "skip": "streams.md#a-rule-that-fails",
    "source": "pipes.md",
    "status": "../how-to/monitor.md",
    "torture": "../how-to/torture.md",
    "trace": "trace.md#the-page",
    "why": "../how-to/why.md",
    "why-not": "../how-to/why.md",
}
"""The page that explains a command.  Any other command gets the description from its help."""


def commands() -> dict[str, click.Command]:
    """Import every command."""
    context = click.Context(bloomish, info_name="bloomish")
    names = sorted(COMMANDS, key=spelling)
    found = {
        name: (admin if name in REPAIRS else bloomish).get_command(context, name) for name in names
    }
    return {name: command for name, command in found.items() if command is not None}


def page() -> str:
    """Return the whole page."""
    found = commands()
    uses = Counter(option(one) for command in found.values() for one in options(command))
    lines = [line for line, count in uses.items() if count > 1]
    # Options of one name may differ between commands.  Only the most frequent one is shared.
    shared = {name_in(line): line for line in sorted(lines, key=uses.__getitem__)}
    listed = "".join(shared[name] for name in sorted(shared))
    sections = (section(name, command, set(shared.values())) for name, command in found.items())
    return HEAD + SHARED + listed + "".join(part for one in sections for part in one)


def options(command: click.Command) -> list[click.Option]:
    """Return the options that the help of a command shows."""
    return [one for one in command.params if isinstance(one, click.Option) and not one.hidden]


def name_in(line: str) -> str:
    """Return the name of the option in a line of a list."""
    return re.findall(r"--[\w-]+", line)[0]


def section(name: str, command: click.Command, shared: set[str]) -> Iterator[str]:
    """Yield the section of one command: what it does, examples, exit status and options."""
    arguments = "".join(
        f" {one.make_metavar(click.Context(command))}"
        for one in command.params
        if isinstance(one, click.Argument)
    )
    yield f"\n## {spelling(name)}{arguments}\n"
    summary, *rest = re.split(r"\n\n+", inspect.cleandoc(command.help or ""))
    yield f"\n{summary} See [the guide]({GUIDES[name]}).\n" if name in GUIDES else f"\n{summary}\n"
    for paragraph in rest:
        if paragraph.startswith("\b\nExample"):
            examples = [line.strip() for line in paragraph.splitlines()[2:]]
            if all(line.startswith("bloomish ") for line in examples):
                examples = examples[: 1 if name in GUIDES else 2]
            yield "\n```text\n" + "\n".join(examples) + "\n```\n"
        elif name not in GUIDES or paragraph.startswith("Exit status"):
            yield f"\n{paragraph}\n"
    lines = [option(one) for one in options(command)]
    if own := [line for line in lines if line not in shared]:
        yield "\n" + "".join(own)
    if names := [f"`{name_in(line)}`" for line in lines if line in shared]:
        yield f"\n[Shared options](#shared-options): {', '.join(names)}.\n"


def option(one: click.Option) -> str:
    """Return the line of an option in a list."""
    value = ""
    if isinstance(one.type, click.Choice):
        value = " " + "|".join(map(str, one.type.choices))
    elif not one.is_flag:
        value = f" {one.metavar or one.type.name.upper().split()[0]}"
    spellings = one.opts
    names = ", ".join(f"`{name}{value}`" for name in (*spellings, *one.secondary_opts))
    about = one.help or ""
    if one.show_default and one.default is not None:
        about = f"{about} [{one.default}]".strip()
    return f"- {names}: {about}\n"


def main() -> None:
    PAGE.write_text(page())


if __name__ == "__main__":
    main()
