"""Packs the running copy of bloomish into a wheel, for a container image.

bloomish is in no package index, so a package of that name there would be somebody else's.
"""

import io
import os
import platform
import tomllib
import zipfile
from base64 import urlsafe_b64encode
from hashlib import sha256
from importlib import metadata
from pathlib import Path

from bloomish import version
from bloomish.operating_system import IS_LINUX

PACKAGE = Path(version.__file__).parent
LEFT_OUT = ("__pycache__", "engine")
"""Folders that a git clone has, and that do not belong in an installed package."""


def build_wheel() -> tuple[str, bytes]:
    """Return the name and the content of the wheel.  The same code gives the same bytes."""
    files = _package_files()
    has_engine = any(name.endswith(".so") for name in files)
    tag = f"cp314-abi3-linux_{platform.machine()}" if has_engine else "py3-none-any"
    name = f"bloomish-{version.__version__}"
    about = ["Metadata-Version: 2.1", "Name: bloomish", f"Version: {version.__version__}"]
    about += [f"Requires-Dist: {requirement}" for requirement in requirements()]
    texts = {
        "METADATA": about,
        "WHEEL": ["Wheel-Version: 1.0", "Root-Is-Purelib: false", f"Tag: {tag}"],
        "entry_points.txt": ["[console_scripts]", "bloomish = bloomish.cli.main:main"],
    }
    files |= {f"{name}.dist-info/{file}": _join_lines(lines) for file, lines in texts.items()}
    record = f"{name}.dist-info/RECORD"
    listed = [f"{path},sha256={_digest(content)},{len(content)}" for path, content in files.items()]
    files[record] = _join_lines([*listed, f"{record},,"])
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as wheel:
        for path, content in files.items():
            wheel.writestr(zipfile.ZipInfo(path), content, zipfile.ZIP_DEFLATED)
    return f"{name}-{tag}.whl", packed.getvalue()


def _package_files() -> dict[str, bytes]:
    files = {}
    for folder, inner, names in os.walk(PACKAGE, followlinks=True):
        inner[:] = sorted(set(inner).difference(LEFT_OUT))
        for name in sorted(names):
            path = Path(folder, name)
            if path.is_file() and (path.suffix != ".so" or IS_LINUX):
                files[path.relative_to(PACKAGE.parent).as_posix()] = path.read_bytes()
    return files


def requirements() -> list[str]:
    """Return the dependencies, including the extras for the API and the console."""
    if (PACKAGE / "runtime").is_symlink():  # In a clone, the installed metadata may be out of date.
        project = tomllib.loads((PACKAGE.parent / "pyproject.toml").read_text("utf-8"))["project"]
        return [*project["dependencies"], *project["optional-dependencies"]["api"]]
    listed = (
        requirement.removesuffix('; extra == "api"')
        for requirement in metadata.requires("bloomish") or ()
    )
    return [requirement for requirement in listed if "extra ==" not in requirement]


def _join_lines(lines: list[str]) -> bytes:
    return "".join(f"{line}\n" for line in lines).encode()


def _digest(content: bytes) -> str:
    return urlsafe_b64encode(sha256(content).digest()).rstrip(b"=").decode()
