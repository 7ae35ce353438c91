"""Writes the diagram of a run as one HTML file, with its data, style and script inside.

A page has room for about 10,000 steps of derivations: first those of violations, and then those of
the earliest rows.  For any other row, a click shows the `bloomish why` command that explains it.
"""

import html
import json
from importlib.resources import files

from bloomish.runtime.trace.diagram_layout import Diagram

_SCRIPTS = ("axis.js", "tables.js", "why.js", "diagram.js")
"""The parts of the page's script.  Each uses the ones before it."""


def render_page(diagram: Diagram) -> str:
    """Return the text of the file."""
    here = files("bloomish.runtime.trace")
    style = (here / "diagram.css").read_text(encoding="utf-8")
    script = "".join((here / name).read_text(encoding="utf-8") for name in _SCRIPTS)
    data = json.dumps(diagram.script_data(), ensure_ascii=False, separators=(",", ":"))
    # Only `<` can end a script element, or open a comment in it.
    data = data.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")
    collections = sorted({name for arrow in diagram.arrows for name in arrow[4]})
    own, inner = (
        "".join(f"<option>{html.escape(name)}</option>" for name in names)
        for names in (
            [name for name in collections if name not in diagram.inner],
            [name for name in collections if name in diagram.inner],
        )
    )
    options = own + (f'<optgroup label="of protocols">{inner}</optgroup>' if inner else "")
    title = html.escape(diagram.title or "a run")
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<style>
{style}</style>
</head>
<body>
<header>
<h1>{title}</h1>
<nav>
<button id="back" title="to the change before (←)">◀</button>
<output id="moment"></output>
<button id="on" title="to the next change (→)">▶</button>
</nav>
<nav>
<button id="in" title="zoom in (+)">+</button>
<button id="out" title="zoom out (-)">−</button>
<button id="all" title="the whole run (0)">whole run</button>
</nav>
<label>channel <select id="collection"><option value="">all</option>{options}</select></label>
<label>rows with <input id="text" type="search" placeholder="text"></label>
<label><input id="again" type="checkbox" checked> repeated messages</label>
<output id="counts"></output>
</header>
<div id="finding" role="status" hidden><span></span><button title="(n)"></button></div>
<main>
<div id="diagram"><canvas id="canvas"></canvas><pre id="hover" hidden></pre>
<aside id="why" aria-label="derivation" hidden></aside></div>
<div id="tables"></div>
</main>
<footer>Click a point, or press ← and →. Click a row to see why it is there, or the name of a
table to compare it.
<span class="added">new row</span> <span class="removed">removed row</span>
<span class="differs">replicas differ</span>
Arrows: dashed if sent again, × if lost. Marks // cut a pause short.</footer>
<script id="data" type="application/json">{data}</script>
<script>
{script}</script>
</body>
</html>
"""
