"""The `bloomish` command: finds a command, runs it and returns an exit status."""

from __future__ import annotations

import gc
import os
import sys
import traceback
import warnings
from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import TYPE_CHECKING, Any, ClassVar, NoReturn

import click

from bloomish.cli.advice import CLUSTER, complete_advice, remember_cluster_file
from bloomish.ir.diagnostics import ProgramWarning
from bloomish.ir.errors import BloomishError, Message
from bloomish.output_files import FULL_DISK, MAKE_ROOM, WriteFailed

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

WARNING_COMMANDS = ("check", "coordinate", "explore", "prove", "repl", "run", "sim", "torture")
"""The commands that show the warnings about a program.  Nodes and clients do not repeat them."""
TASKS = {
    "Write": {
        "new": "Write a small project that runs: a service or a program, with a test.",
        "demo": "Show in a minute what needs coordination, and what goes on without it.",
        "book": 'Run the systems of the book "Distributed systems for fun and profit".',
        "lsp": "Show errors, warnings and verdicts in an editor, as a language server.",
        "repl": "Run one node step by step, and look at its rows.",
        "show": "Print a program as rules, as data, as a plan or as a picture.",
        "client": "Print a typed class with the inputs and outputs of a program as methods.",
    },
    "Check": {
        "check": "Say which outputs are right without coordination, and why the others are not.",
        "prove": "Prove the invariants of a cluster for any number of nodes.",
        "coordinate": "Insert coordination where a program needs it, and print the result.",
        "ask": "Ask a question about a program in Datalog.",
    },
    "Run": {
        "run": "Run a cluster on this machine, each node as a process.",
        "node": "Run one node of a cluster, in the foreground.",
        "found": "Begin a new cluster, whose replicas wait with empty folders.",
        "serve": "Serve the HTTP API of a running cluster.",
        "call": "Make one call of a service, and print its answer.",
        "query": "Print rows of a running cluster or of a stopped store.",
        "source": "Feed a running cluster from a growing file or a Kafka topic, exactly once.",
        "sink": "Store the results of a running cluster in a file, table or topic, exactly once.",
        "certificates": "Make certificates for the nodes of a cluster.",
        "export": "Write files with which systemd or Kubernetes runs a cluster.",
    },
    "Operate": {
        "status": "Show whether a running cluster is healthy.",
        "members": "Show or change which nodes are the replicas of a log.",
        "load": "Put the rows of files into the tables of a running service.",
        "exec": "Change rows of a running service, with SQL or with a rule.",
        "backup": "Write the state of a running cluster to a file, or follow it.",
        "restore": "Make the data folders of a new cluster from a backup.",
        "rejected": "Print the latest rows that were late, unreadable, rejected or dropped.",
        "data": "Write the durable tables of a stopped node as text, or read them back.",
        "migrate": "Give the stores of a stopped cluster the plan of a new one.",
        "admin": "Make a rare repair that `bloomish status` has advised.",
        "why": "Show how a row was derived, down to the stored rows.",
        "why-not": "Show why no rule derives a row.",
    },
    "Test": {
        "sim": "Run a cluster many times in a simulator, with random faults.",
        "explore": "Try every order in which messages can arrive, within bounds.",
        "ldfi": "Search for faults that break a program, or certify that there are none.",
        "torture": "Kill, stop and cut off real processes while clients use them.",
        "history": "Check whether a recorded history of operations is linearizable.",
        "maelstrom": "Run a program as a node of Jepsen's Maelstrom.",
        "trace": "Draw a recorded run as an HTML page.",
    },
}
"""The commands by task, in the order of `bloomish --help`."""
REPAIRS = {
    "accept-version": "Accept that the running version of a service lacks a migration.",
    "drop-hidden": "Delete the tables and columns that a rollback has hidden.",
    "reset-time": "Set the agreed time of a service back to the clocks.",
    "lost-calls": "Print the free calls that a replica has answered, and that the log lacks.",
    "commits": "List the cross-group commits that are stuck or torn, and end them.",
    "repair": "Give all replicas the rows of one, if no majority agrees.",
    "give-up": "Let a log go on without a command that never ends.",
    "idle": "Let a watermark go on without a partition that gets no records.",
    "skip": "Let a window close without the groups on which its rule fails.",
}
"""The commands of `bloomish admin`."""
LISTED = {name: summary for commands in TASKS.values() for name, summary in commands.items()}
COMMANDS = dict(sorted(item for item in (LISTED | REPAIRS).items() if item[0] != "admin"))
"""Every command with its summary, which is also the first line of its own help.

Each command is the function of the same name in the module of the same name, with `_` for `-`.
"""

INTERNAL_ERROR = 70
"""EX_SOFTWARE of sysexits.h."""
INPUT_OUTPUT_ERROR = 74
"""EX_IOERR of sysexits.h."""
TRACEBACK = "BLOOMISH_TRACEBACK"
"""Environment variable that asks for the traceback of an unexpected exception."""

MAY_NEED_ONE = ("call", "query", "load", "exec", "why", "why-not", "restore", "lost-calls")
"""The variable `CLUSTER` applies to these commands, and to those that require a cluster file."""
ADVISING = frozenset((*TASKS["Operate"], *REPAIRS, "node", "found")).difference(
    ("load", "exec", "why", "why-not")
)
"""The commands whose advice gets the option `--cluster`."""


class PipeClosed(Exception):
    """The reader of standard output is gone, as in `bloomish show ... | head`."""


class LazyGroup(click.Group):
    """Imports a command only when it is called, so that help and completion are quick."""

    listed: ClassVar[Mapping[str, str]]
    """The commands that the group offers, with their summaries."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Suggest a command for a mistyped one."""
        if ctx.resilient_parsing or args[0] in self.list_commands(ctx) or args[0].startswith("-"):
            return super().resolve_command(ctx, args)
        from difflib import get_close_matches

        names = get_close_matches(args[0], [*LISTED, *REPAIRS], 1)
        meant = "".join(f"\n  help: did you mean `{spelling(name)}`?" for name in names)
        raise click.UsageError(f"No such command {args[0]!r}.{meant}", ctx)

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete the name of a command, or an option of the group."""
        from click.shell_completion import CompletionItem

        names = (name for name in self.listed if name.startswith(incomplete))
        commands = [CompletionItem(name, help=self.listed[name]) for name in names]
        return commands + click.Command.shell_complete(self, ctx, incomplete)


def spelling(name: str) -> str:
    """Return how the manual writes a command."""
    return f"bloomish admin {name}" if name in REPAIRS else f"bloomish {name}"


def _import_command(name: str) -> click.Command:
    module = name.replace("-", "_")
    command: click.Command = getattr(import_module(f"bloomish.cli.{module}"), module)
    for parameter in command.params:
        if parameter.name != "cluster_file":
            continue
        if parameter.required or name in MAY_NEED_ONE:
            parameter.envvar = CLUSTER
        if name in ADVISING:
            parameter.callback = remember_cluster_file
    return command


class AdminGroup(LazyGroup):
    """The group `bloomish admin`."""

    listed = REPAIRS

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(REPAIRS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        from bloomish.cli.admin import asking_first

        return asking_first(_import_command(cmd_name)) if cmd_name in REPAIRS else None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl([*REPAIRS.items()])


@click.group(cls=AdminGroup)
def admin() -> None:
    """Make a rare repair that `bloomish status` has advised.

    On a terminal, a repair that destroys data first says what it would do, and asks. `--yes` skips
    that question, and `--dry-run` changes nothing.
    """


class LazyCommandGroup(LazyGroup):
    """The group `bloomish`."""

    listed = LISTED

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted(LISTED)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name == "admin":
            return admin
        if cmd_name == "restore":
            from bloomish.cli.admin import asking_first

            return asking_first(_import_command(cmd_name))
        return _import_command(cmd_name) if cmd_name in LISTED else None

    def invoke(self, ctx: click.Context) -> Any:
        """Run a command, and complete the advice of its error.

        A closed pipe becomes PipeClosed, or click would exit with status 1.
        """
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            raise PipeClosed from None
        except BloomishError as error:
            if (text := complete_advice(str(error))) == str(error):
                raise
            raise BloomishError(text) from error
        except TimeoutError as error:
            if ctx.invoked_subcommand not in ADVISING:
                raise
            late = Message("a node has not answered in time", "see `bloomish status`")
            raise BloomishError(complete_advice(late)) from error

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the summaries, for which no command needs to be imported."""
        width = max(map(len, LISTED))
        for task, commands in TASKS.items():
            with formatter.section(task):
                formatter.write_dl([(name.ljust(width), text) for name, text in commands.items()])


def _print_version(context: click.Context, parameter: click.Parameter, wanted: bool) -> None:
    if not wanted or context.resilient_parsing:
        return
    from bloomish.runtime.evaluate.evaluators import is_engine_built
    from bloomish.version import __version__

    if is_engine_built():
        click.echo(f"bloomish {__version__} (engine)")
    else:
        click.echo(
            f"bloomish {__version__} (reference evaluator)\n"
            "NOTICE: the engine is not built; programs run on the slow reference evaluator"
        )
    context.exit()


@click.group(cls=LazyCommandGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_print_version,
    help="Print the version and the evaluator that runs programs, and exit.",
)
def bloomish() -> None:
    """Write services and protocols as rules, and coordinate only where that is needed.

    A Service is written for one machine, and bloomish replicates it. A Program has nodes and
    channels of its own. TARGET names one of these or a Cluster: path/to/file.py[:Name] or
    package.module[:Name]; or a .ded, .sql or .dl file.

    \b
    A service:
        bloomish new shop
        bloomish check shop/shop.py
        bloomish run shop/shop.py --api 8000

    \b
    A protocol:
        bloomish check programs/cart.py:destructive
        bloomish run programs/kvs.py --feed client-0:want=puts.csv --until-quiet

    Commands for a running cluster take BLOOMISH_CLUSTER from the environment if --cluster is
    missing.

    Exit status: 0 or 1 is the answer of a command, and its help says what it means. 2: the input is
    wrong. 70: an internal error. 74: reading or writing failed. 130: Ctrl-C. 141: the reader of a
    pipe is gone.
    """


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Run the command line and exit."""
    from bloomish.cli.terminal_escaping import filter_streams

    filter_streams()
    sys.setrecursionlimit(3_000)  # walking an expression takes several frames per level
    # Imports create many lasting objects, so a collection finds little.  So does an analysis.
    command = next(iter(sys.argv[1:] if arguments is None else arguments), "")
    gc.set_threshold(1_000_000 if command in ("check", "coordinate") else 50_000)
    if command == "node":
        gc.disable()  # until the node has started: see `serve_node`
    if command not in WARNING_COMMANDS:
        warnings.simplefilter("ignore", ProgramWarning, append=True)
    status = run(arguments)
    try:
        sys.stdout.flush()  # only a command that has failed leaves output in the buffer
    except OSError:  # keep the status of that failure.  Otherwise Python would exit with 120
        _discard_output()
    gc.freeze()  # otherwise Python collects garbage at exit: a fifth of a short command's time
    sys.exit(status)


def run(arguments: Sequence[str] | None = None) -> int:
    """Run a command and return its exit status; every exception ends here."""
    try:
        status: Any = bloomish.main(
            args=None if arguments is None else list(arguments),
            prog_name="bloomish",
            standalone_mode=False,
        )
        sys.stdout.flush()
    except click.ClickException as error:
        error.show()
        return 2
    except click.Abort, KeyboardInterrupt:
        return 130
    except BloomishError as error:
        click.echo(f"bloomish: {Message.of(error)}", err=True)
        return 2
    except PipeClosed, BrokenPipeError:
        _discard_output()
        return 141
    except WriteFailed as error:
        click.echo(f"bloomish: {Message(error.what, error.fix)}", err=True)
        return INPUT_OUTPUT_ERROR
    except OSError as error:  # such as a full disk behind standard output
        fix = MAKE_ROOM if error.errno in FULL_DISK else ""
        _report_unexpected_error(error, "reading or writing failed", fix)
        return INPUT_OUTPUT_ERROR
    except Exception as error:
        _report_unexpected_error(error, "this is a bug in bloomish")
        return INTERNAL_ERROR
    return status if isinstance(status, int) else 0


def _discard_output() -> None:
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _report_unexpected_error(error: Exception, what: str, fix: str = "") -> None:
    """Report an unexpected exception, with its fix or else the way to see its traceback."""
    if os.environ.get(TRACEBACK):
        traceback.print_exception(error)
    fix = fix or f"set {TRACEBACK}=1 to see the traceback"
    parts = filter(None, (what, type(error).__name__, str(error)))
    click.echo(f"bloomish: {Message(': '.join(parts), fix)}", err=True)
