"""The names in a printed program: variables, imports, and stand-ins for invalid identifiers."""

import keyword
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

import bloomish
from bloomish import ir
from bloomish.ir.scalars import BY_NAME, defining_module
from bloomish.ir.stored_names import present_path
from bloomish.ir.text import TextWriter, plain_type_text, value_text
from bloomish.ir.walk import walk_expressions
from bloomish.notation.printer_layout import ClassLayout, can_name_collection

WIDTH = 100
"""The length of a line in a printed program."""
_INTERNAL = {
    "lift": "bloomish.notation.terms",
    "Var": "bloomish.notation.terms",
    "named": "bloomish.notation.collections",
    "for_reads": "bloomish.notation.collections",
    "with_loss": "bloomish.notation.collections",
}
"""Names that only printed programs need."""


class NameAllocator(TextWriter):
    """Finds a free name for everything that one file uses."""

    def __init__(self, layouts: Sequence[ClassLayout], sources: Mapping[str, str]) -> None:
        self.imports: dict[str, dict[str, str]] = {}
        """Maps each module to its imported names: from the name there to the name in this file."""
        self.attributes: dict[str, str] = {}
        """For a collection whose name is no Python identifier: the attribute that it is assigned
        to."""
        self.records: dict[tuple[str, str], str] = {}
        """Maps the name and text of a record or an Enum to the name of its class in this file."""
        self.sources = sources
        """Maps the name of each function or lattice to the place from which it is imported."""
        self.taken = {
            name for layout in layouts for name in _reserved_names(layout)
        } | sources.keys()
        rules = [rule for layout in layouts for rule in _printed_rules(layout)]
        words = _language_names_used(rules)
        self.variables: dict[str, str] = {}
        for name in _variable_names(rules):
            python = _to_identifier(name)
            while python in self.taken | words or python == "_":
                python += "_"
            self.taken.add(python)
            self.variables[name] = python

    def variable_text(self, name: str) -> str:
        """Name a variable."""
        return self.variables[name]

    def word(self, name: str) -> str:
        """Import a name of the language, or a user's lattice, and return its name in this file."""
        if name in bloomish.LANGUAGE or name in _INTERNAL:
            return self.import_name(_INTERNAL.get(name, "bloomish"), name)
        return self.function_text(name)

    def function_text(self, name: str) -> str:
        """Import a user's function under its own name, even if the language has that name too."""
        module, qualified = present_path(self.sources[name])
        self.imports.setdefault(module, {})[qualified.partition(".")[0]] = name
        return name

    def import_name(self, module: str, name: str) -> str:
        """Import a name, under an alias if the name is taken in this file."""
        names = self.imports.setdefault(module, {})
        if name not in names:
            known = name
            while known in self.taken:
                known += "_"
            self.taken.add(known)
            names[name] = known
        return names[name]

    def attribute_name(self, name: str) -> str:
        """Return the attribute that a collection of this name is assigned to."""
        if name not in self.attributes:
            known = name
            if not can_name_collection(name):
                known = _to_identifier(name).strip("_") or "rows"
                while known in self.taken or not can_name_collection(known):
                    known += "_"
                self.taken.add(known)
            self.attributes[name] = known
        return self.attributes[name]

    def format_type(self, type_: ir.Type) -> str:
        """Return the text of a column's type; import what it names."""
        if isinstance(type_, ir.Plain):
            return self._plain_type_text(type_)
        if isinstance(type_, ir.TupleOf) and type_.record:
            return self._record_class_name(type_)
        if isinstance(type_, ir.TupleOf):
            inside = ", ".join(map(self.format_type, type_.items))
            return f"({inside}{',' if len(type_.items) == 1 else ''})"
        name = self.word(type_.name)
        return f"{name}({', '.join(map(self.format_type, type_.args))})" if type_.args else name

    def python_name_text(self, name: str) -> str:
        """Import `Json`, `UTC` or a class of Python's library, and return its name in this file."""
        return self.word(name) if name == "Json" else self.import_name(defining_module(name), name)

    def _plain_type_text(self, type_: ir.Plain) -> str:
        if type_.members:
            members = zip(type_.members, map(value_text, type_.choices), strict=True)
            body = "".join(f"\n    {name} = {value}" for name, value in members)
            return self._declare_class(type_.python, self.import_name("enum", "Enum"), body)
        text = plain_type_text(type_, self._annotation_text)
        if type_.choices:
            return self.import_name("typing", "Literal") + text.removeprefix("Literal")
        if text in BY_NAME:
            return self.python_name_text(text)
        return self.word(text) if type_.name in ("Address", "Any", "Json") else text

    def _record_class_name(self, type_: ir.TupleOf) -> str:
        fields = zip(type_.fields, map(self._annotation_text, type_.items), strict=True)
        body = "".join(f"\n    {name}: {written}" for name, written in fields)
        return self._declare_class(type_.record, self.import_name("typing", "NamedTuple"), body)

    def _declare_class(self, name: str, base: str, body: str) -> str:
        """Return the class name for a record or an Enum.

        Write the class, unless the file has it.
        """
        key = (name, f"({base}):{body}")
        if key not in self.records:
            known = _to_identifier(name)
            while known in self.taken:
                known += "_"
            self.taken.add(known)
            self.records[key] = known
        return self.records[key]

    def _annotation_text(self, type_: ir.Type) -> str:
        if isinstance(type_, ir.TupleOf) and not type_.record:
            return f"tuple[{', '.join(map(self._annotation_text, type_.items))}]"
        return self.format_type(type_)

    def declared_records(self) -> list[str]:
        """Return the classes of the records that the file has named, inner ones first."""
        return [f"class {name}{rest}" for (_, rest), name in self.records.items()]

    def declared_variables(self) -> list[str]:
        """Return the lines that declare the variables."""
        names = [
            name for name in self.variables if name.isidentifier() and not _is_reserved_word(name)
        ]
        lines = []
        while names:
            some = [names.pop(0)]
            while names and 2 * len(" ".join([*some, names[0]])) + len(some) < WIDTH - 20:
                some.append(names.pop(0))
            left = ", ".join(self.variables[name] for name in some)
            lines.append(f'{left} = {self.word("variables")}("{" ".join(some)}")')
        for name, python in self.variables.items():
            if not name.isidentifier() or _is_reserved_word(name):
                lines.append(f"{python} = {self.word('Var')}({value_text(name)})")
        return lines


def _printed_rules(layout: ClassLayout) -> Iterator[ir.Rule]:
    for part in layout.parts.values():
        yield from (item for item in part.items if isinstance(item, ir.Rule))


def _reserved_names(layout: ClassLayout) -> Iterator[str]:
    """Yield the names that variables must not hide."""
    for part in layout.parts.values():
        yield part.name
        for item in part.items:
            if isinstance(item, (str, ir.Collection)):
                yield from (item if isinstance(item, str) else item.name).split(".")


def _variable_names(rules: Iterable[ir.Rule]) -> list[str]:
    parts = (part for rule in rules for part in walk_expressions(rule))
    return sorted({part.name for part in parts if isinstance(part, ir.Var)})


def _language_names_used(rules: Iterable[ir.Rule]) -> set[str]:
    """Return the names of the language, such as `field` or `count`, that these rules use."""
    words: set[str] = set()
    for rule in rules:
        for part in walk_expressions(rule):
            match part:
                case ir.Aggregate(name):
                    words.add(name)
                case ir.Field(_, _, type_):
                    words |= {"field", *_names_in_type(type_)}
                case _:
                    words |= _WORDS.get(type(part), set())
    return words


_WORDS: dict[type, set[str]] = {
    ir.Here: {"here"},
    ir.Now: {"now"},
    ir.Random: {"random"},
    ir.Size: {"size"},
    ir.TickNumber: {"tick_number"},
    ir.When: {"when"},
}


def _names_in_type(type_: ir.Type) -> set[str]:
    match type_:
        case ir.Plain(name, of):
            return {name} if of is None else {"list", "tuple", *_names_in_type(of)}
        case ir.TupleOf(items):
            return set().union(*map(_names_in_type, items))
        case ir.Lattice(name, args):
            return {name}.union(*map(_names_in_type, args))


def _is_reserved_word(name: str) -> bool:
    return keyword.iskeyword(name) or name == "_"


def _to_identifier(name: str) -> str:
    """Return a valid Python identifier that is as close as possible to `name`."""
    plain = re.sub(r"\W", "_", name)
    if not plain or plain[0].isdigit():
        plain = f"v{plain}"
    return f"{plain}_" if keyword.iskeyword(plain) else plain
