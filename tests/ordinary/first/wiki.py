"""A wiki on three replicas. An edit names its base revision, and conflicts if that is stale.

Expected (model-labelled): one log at the wiki, which keeps each editor's order. Editors: nothing.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, output, roster, table,
    variables,
)

base, n, page, text, to, who = variables("base n page text to who")


class Wire(Program):
    edit = channel(to=Address, who=Address, page=str, base=int, text=str)
    result = channel(to=Address, text=str, saved=bool)


class Editor(Wire):
    wikis = roster("wiki")
    save = input(page=str, base=int, text=str)
    conflict = output(text=str)

    Wire.edit(to, here, page, base, text) <~ save(page, base, text) & wikis(to)
    conflict(text) <= Wire.result(_, text, False)


class Wiki(Wire):
    head = table(page=Key(str), revision=int, durable=True)
    history = table(page=Key(str), revision=Key(int), text=str, durable=True)
    drafts = table(page=str, text=str, durable=True)
    assume("copies", head)
    assume("copies", history)
    assume("copies", drafts)

    head <= [("home", 0), ("faq", 0)]
    head(page, base + 1) <+- Wire.edit(_, _, page, base, _) & head(page, base)
    history(page, base + 1, text) <+ Wire.edit(_, _, page, base, text) & head(page, base)
    drafts(page, text) <+ Wire.edit(_, _, page, base, text) & head(page, n) & (n != base)
    Wire.result(who, text, True) <~ Wire.edit(_, who, page, base, text) & head(page, base)
    Wire.result(who, text, False) <~ (
        Wire.edit(_, who, page, base, text) & head(page, n) & (n != base))


cluster = Cluster(editor=Editor * 3, wiki=Wiki * 3)
ORDERS = {"wiki": "log"}


def play(run):
    edits = {}
    for b in range(4):
        for p in ("home", "faq"):
            for e in range(3):
                edits[f"{p} {b} by {e}"] = (p, b + 1)
                run.insert(f"editor-{(e + b) % 3}", "save", (p, b, f"{p} {b} by {e}"))
                run.go(0.002)
    run.quiet()
    history, drafts = (sorted(run.rows("wiki-0", name)) for name in ("history", "drafts"))
    # Every editor tries every base in rising order, so each revision has exactly one winner.
    assert [(p, r) for p, r, t in history] == sorted(set(edits.values()))
    assert all(edits[t] == (p, r) for p, r, t in history)
    assert sorted(row[-1] for row in history + drafts) == sorted(edits), "saved or a draft"
    for node in ("wiki-0", "wiki-1", "wiki-2"):
        assert dict(run.rows(node, "head")) == {"home": 4, "faq": 4}
        assert sorted(run.rows(node, "history")) == history
        assert sorted(run.rows(node, "drafts")) == drafts
