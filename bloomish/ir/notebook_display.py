"""Lets a result show itself at Python's prompt, and in a notebook.

Python and IPython ask the object itself for that.  But texts and pictures are made far above the
data, so their module is loaded by its name at the first use, as `bloomish` loads its tools.
"""

from importlib import import_module
from typing import Any

DISPLAY = "bloomish.cli.notebook_display"


def display_module() -> Any:
    """Return the module with the functions `text`, `why` and `html`."""
    return import_module(DISPLAY)


class Displayed:
    """A result whose `repr` is its report, and that has a picture in a notebook."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(display_module().text(self))

    def _repr_html_(self) -> str:
        return str(display_module().html(self))
