"""Makes the commands in a `help:` runnable as printed.

The code that finds a problem does not know how the operator has named the cluster file.  So it
writes a command without `--cluster`, and the command line adds that option.
"""

import os
import re
import shlex

import click

from bloomish.ir.errors import Message

CLUSTER = "BLOOMISH_CLUSTER"
"""The environment variable with the cluster file."""
_REMEMBERED = "bloomish.cluster_file"
_COMMAND = re.compile(r"`(bloomish [a-z-]+[^`]*)`")
_NEEDS_NO_FILE = frozenset(("--cluster", "--store", "--list"))
_WITHOUT_CLUSTER = ("bloomish check", "bloomish coordinate", "bloomish data export")


def add_cluster_option(text: str, cluster_file: str) -> str:
    """Return a text in which each command of a `help:` names the cluster file."""
    option = f"--cluster {shlex.quote(cluster_file)}"
    is_in_environment = os.environ.get(CLUSTER) == cluster_file

    def complete(found: re.Match[str]) -> str:
        command = found[1].replace("--cluster FILE", option)
        needs_file = _NEEDS_NO_FILE.isdisjoint(command.split())
        if needs_file and not is_in_environment and not command.startswith(_WITHOUT_CLUSTER):
            command = f"{command} {option}"
        return f"`{command}`"

    message = Message.of(text)
    return Message(message.what, _COMMAND.sub(complete, message.fix)) if message.fix else text


def remember_cluster_file(
    context: click.Context, parameter: click.Parameter, cluster_file: str | None
) -> str | None:
    """Note the value of `--cluster` for `complete_advice`.  This is a callback of click."""
    context.meta[_REMEMBERED] = cluster_file
    return cluster_file


def complete_advice(text: str) -> str:
    """Return a text whose advice names the cluster file of the running command, if it has one."""
    context = click.get_current_context(silent=True)
    cluster_file = context and context.meta.get(_REMEMBERED)
    return add_cluster_option(text, cluster_file) if cluster_file else text


def given_option(option: str) -> str:
    """Return a space and an option with the value that the running command has for it, or ""."""
    if (context := click.get_current_context(silent=True)) is None:
        return ""
    names = (parameter.name for parameter in context.command.params if option in parameter.opts)
    value = context.params.get(next(names, None) or "")
    return f" {option} {shlex.quote(str(value))}" if value else ""
