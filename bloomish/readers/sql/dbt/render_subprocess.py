"""Renders templates in a child process, whose time and memory are limited.

Jinja's sandbox keeps a template from files and from Python. It does not keep it from computing
without end: `'x' * 10**12` is one step, which only the operating system can stop.
"""

import json
import signal
import subprocess
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import PurePath

from bloomish.ir.errors import BloomishError
from bloomish.readers.sql.dbt.project_layout import ProjectLayoutCache, absolute_path
from bloomish.readers.sql.dbt.rendered_model import DbtModel, Materialization
from bloomish.readers.sql.literal_and_comment_scanning import has_jinja_tag
from bloomish.readers.sql.size_limits import TEMPLATE_MEMORY, TEMPLATE_SECONDS

Texts = dict[str, str | None]
"""Texts by the names of their files. None stands for a file that is not read yet."""


def render_templates(texts: Iterable[tuple[str, str]], dialect: str = "") -> dict[str, DbtModel]:
    """Return the models of the texts that are templates, and the models that they read."""
    pending = _select_templates(texts, dialect)
    found: dict[str, DbtModel] = {}
    while pending:
        lines, status = _run_child(pending, found, dialect)
        for line in lines:
            data = json.loads(line)
            model = DbtModel(**{**data, "storage": Materialization(**data["storage"])})
            found[model.file] = model
            del pending[model.file]
            pending |= dict.fromkeys(model.needs)
        # The child has died. It takes the files in this order, so the first pending file killed it.
        if pending:
            file = next(iter(pending))
            what = f"this template takes longer than the limit of {TEMPLATE_SECONDS} seconds"
            if status != -signal.SIGPROF:
                what = "this template exceeds the limits of memory or of nesting"
            found[file] = DbtModel(file, PurePath(file).stem.lower(), error=what)
            del pending[file]
    return found


def _select_templates(texts: Iterable[tuple[str, str]], dialect: str) -> Texts:
    layouts = ProjectLayoutCache()
    return {
        name: text
        for name, text in texts
        if ((layout := layouts.find_project_layout(name)) and layout.place(absolute_path(name)))
        or has_jinja_tag(text, dialect)
    }


def _run_child(pending: Texts, done: Mapping[str, DbtModel], dialect: str) -> tuple[list[str], int]:
    """Return a line of JSON for each model that a child finishes, and its exit status."""
    job = {"texts": pending, "done": [*done], "dialect": dialect, "seconds": TEMPLATE_SECONDS}
    # Nothing is imported from the working directory, which may hold the files under check.
    root = absolute_path(__file__).parents[4]
    code = f"import sys; sys.path.append({str(root)!r}); from {__name__} import main; main()"
    child = subprocess.run(
        [sys.executable, "-P", "-c", code], input=json.dumps(job), capture_output=True, text=True
    )
    if child.returncode > 0:
        raise BloomishError(f"templates cannot be rendered: {child.stderr.strip()[-2000:]}")
    return child.stdout.split("\n")[:-1], child.returncode


def main() -> None:
    """Render the texts on the standard input, and write their models to the standard output."""
    import resource

    from bloomish.readers.sql.dbt.render import ProjectRenderer

    job = json.load(sys.stdin)
    with suppress(ValueError, OSError):  # the limit is lower already, or the system has none
        resource.setrlimit(resource.RLIMIT_AS, (TEMPLATE_MEMORY, TEMPLATE_MEMORY))
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    projects = ProjectRenderer(job["dialect"])
    queue = [*job["texts"].items()]
    known = {str(absolute_path(file)) for file in (*job["texts"], *job["done"])}
    for file, text in queue:
        signal.setitimer(signal.ITIMER_PROF, 12 * job["seconds"])
        projects.read_project(file)
        signal.setitimer(signal.ITIMER_PROF, job["seconds"])
        model = projects.render_model(file, text)
        model.needs = [needed for needed in dict.fromkeys(model.needs) if needed not in known]
        known.update(model.needs)
        queue += [(needed, None) for needed in model.needs]
        print(json.dumps(asdict(model)), flush=True)
