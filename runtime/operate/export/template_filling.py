"""Fills in the templates in this folder."""

import re
from collections.abc import Container, Mapping
from importlib.resources import files
from string import Template

from bloomish.ir.errors import BloomishError

CONDITION = re.compile(r"  # if (\w+)$")
PLAIN = re.compile(r"[\w./:@+-]+")


def fill_template(
    template: str, values: Mapping[str, object], conditions: Container[str] = (), **quoted: str
) -> str:
    """Return the text of a template, in which `$name` stands for a value.

    A line that ends in `# if durable` is kept only if `durable` is among the conditions.
    `quoted` are values that the caller has already written in the format of the template.
    """
    for value in values.values():
        # Such a value needs quotes, and each file format quotes differently.
        if not PLAIN.fullmatch(str(value)):
            raise BloomishError(
                f"{value!r} cannot be written into {template}",
                fix="use names and folders without spaces and special characters",
            )
    lines = []
    for line in (
        files("bloomish.runtime.operate.export").joinpath(template).read_text("utf-8").splitlines()
    ):
        condition = CONDITION.search(line)
        if condition is None or condition[1] in conditions:
            lines.append(CONDITION.sub("", line))
    return Template("\n".join(lines) + "\n").substitute(values, **quoted)
