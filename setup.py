"""What pyproject.toml cannot say: which packages there are, and that the engine is optional.

Without a Rust toolchain, the package is installed without the engine and uses the reference
evaluator.  `bloomish --version` and every run say so.
"""

import sys
import sysconfig

from setuptools import find_packages, setup
from setuptools_rust import Binding, RustExtension

if sysconfig.get_config_var("Py_GIL_DISABLED"):
    sys.exit(
        "bloomish does not run on a free-threaded Python: its engine needs the usual build\n"
        "  help: install it with a Python whose name has no `t`, such as python3.14"
    )

# All packages have names below `bloomish`, so an installation takes only this name.
# These folders are beside `bloomish`, which has a link to each.
BESIDE = ("analysis", "runtime", "programs")
INSIDE = find_packages("bloomish", exclude=[f"{folder}*" for folder in BESIDE])
INSIDE += [f"{folder}.{name}" for folder in BESIDE for name in find_packages(folder)]

setup(
    packages=["bloomish", *(f"bloomish.{name}" for name in (*BESIDE, *INSIDE))],
    rust_extensions=[
        RustExtension(
            "bloomish._engine",
            path="runtime/engine/Cargo.toml",
            binding=Binding.PyO3,
            features=["extension-module"],
            py_limited_api=True,
            optional=True,
            debug=False,
        )
    ],
    # Without this, the wheel would be tagged for one version of Python only.
    options={"bdist_wheel": {"py_limited_api": "cp314"}},
)
