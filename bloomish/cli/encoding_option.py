"""The option that names the encoding of a file with rows."""

import codecs

import click

from bloomish.readers.text_decoding import UTF_8


def _canonical_name(
    context: click.Context, option: click.Parameter, name: str | None
) -> str | None:
    if name is None:
        return None
    try:
        "".encode(name)  # this also refuses a codec that is not for text, such as zip
    except LookupError:
        raise click.BadParameter(f"{name!r} is no encoding of Python, such as cp1252.") from None
    return codecs.lookup(name).name.replace("utf-8-sig", UTF_8)


ENCODING = click.option(
    "--encoding",
    metavar="NAME",
    callback=_canonical_name,
    help="The encoding of the rows, such as cp1252 or utf-16. By default UTF-8.",
)
