"""Old arguments of `launch`, `simulate`, `connect` and `bloomish run`."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bloomish.deprecated import former_keywords, translating, warn
from bloomish.deprecated.cluster_file_formats import DirectoryFile

_OPTIONS = re.compile(r"(.*\S) --coordinate(?: --with (\w+))?(?: --shards (\d+))?")


def _split_target(arguments: list[Any], keywords: dict[str, Any], place: int) -> None:
    """Split a target such as `"X --coordinate --with 2pc"` into arguments.

    `place` is the index of the target if it is passed by position.
    """
    by_place = len(arguments) > place
    target = arguments[place] if by_place else keywords.get("target")
    if isinstance(target, str) and (found := _OPTIONS.fullmatch(target)):
        warn("`--coordinate` in a target", "write `coordinate=True`, `mechanism=` and `shards=`")
        keywords |= {"coordinate": True, "mechanism": found[2] or "", "shards": int(found[3] or 1)}
        if by_place:
            arguments[place] = found[1]
        else:
            keywords["target"] = found[1]


def former_simulate[Function: Callable[..., Any]](simulate: Function) -> Function:
    """Let `simulate` take its old arguments."""
    split = translating(lambda arguments, keywords: _split_target(arguments, keywords, 0))
    return former_keywords(cluster="target")(split(simulate))


def _launch(arguments: list[Any], keywords: dict[str, Any]) -> None:
    from bloomish.runtime.operate.cluster.launcher import LocalProcesses

    _split_target(arguments, keywords, 1)
    if (directory := keywords.pop("directory", None)) is not None:
        warn("`directory=`", "write `cluster_file=`, which gets TOML instead of JSON")
        keywords["cluster_file"] = DirectoryFile(Path(directory).absolute())
    if (host := keywords.pop("host", None)) is not None:
        warn("`host=`", "write `launcher=LocalProcesses(host=...)`")
        keywords["launcher"] = keywords.get("launcher") or LocalProcesses(host=host)
    if (resend := keywords.pop("resend", None)) is not None:
        warn("`resend=`", 'write `limits={"resend_first": ..., "resend_last": ...}`')
        limits = {"resend_first": resend[0], "resend_last": resend[1]}
        keywords["limits"] = {**(keywords.get("limits") or {}), **limits}
    if (loaded := keywords.pop("loaded", None)) is not None:
        warn("`loaded=`", "give the roles as the target")
        keywords.pop("target", None)
        keywords["target"] = loaded
        arguments[1:] = []


def former_launch[Function: Callable[..., Any]](constructor: Function) -> Function:
    """Let the constructor of `launch` take its old arguments."""
    translated = translating(_launch, "directory", "host", "resend", "loaded")(constructor)
    return former_keywords(seen="routes")(translated)


def directory_option[Function: Callable[..., Any]](command: Function) -> Function:
    """Give `bloomish run` its old option `--directory`."""
    import click

    def translate(arguments: list[Any], keywords: dict[str, Any]) -> None:
        if (directory := keywords.pop("directory")) is not None:
            warn("`--directory`", "write `--cluster`, which gets TOML instead of JSON")
            keywords["cluster_file"] = DirectoryFile(Path(directory).absolute())

    return click.option("--directory", hidden=True)(translating(translate)(command))
