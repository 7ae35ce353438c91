"""The engine's files form layers."""

import re
from graphlib import TopologicalSorter
from pathlib import Path

SOURCE = Path(__file__).parents[3] / "runtime" / "engine" / "src"
LAYERS = ["values", "plan", "relations", "execution", "maintenance", "store", "node", "python"]


def imports() -> dict[tuple[str, str], set[tuple[str, str]]]:
    """Return the layer and name of each file, with those that its code names."""
    found = {}
    for path in SOURCE.glob("*/*.rs"):
        code = re.sub(r"//.*", "", path.read_text())
        assert not re.search(r"super::\w|crate::(\w+::)?[{*]", code), f"{path}: name each file"
        found[path.parent.name, path.stem] = set(re.findall(r"crate::(\w+)::(\w+)", code))
    return found


def test_no_file_imports_from_a_later_layer() -> None:
    files = imports()
    assert {layer for layer, _ in files} == set(LAYERS)
    for file, others in files.items():
        assert others <= files.keys()
        assert not [one for one in others if LAYERS.index(one[0]) > LAYERS.index(file[0])], file


def test_no_files_import_each_other_in_a_circle() -> None:
    files = imports()
    assert sorted(TopologicalSorter(files).static_order()) == sorted(files)
