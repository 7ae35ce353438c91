"""Builders move container image tags at three registries, and two edge mirrors cache the tags.

Expected (model-labelled): one log at the registries, because a push and a freeze of one tag race.
The mirrors follow the registries' one voice with a queue each, and need no log.
"""

from bloomish import Address, Cluster, Key, Program, _, channel, input, notin, roster, table
from bloomish import variables
from bloomish import assume

to, tag, digest = variables("to tag digest")


class Wire(Program):
    pushed = channel(to=Address, tag=str, digest=str)
    froze = channel(to=Address, tag=str)
    moved = channel(to=Address, tag=str, digest=str)


class Builder(Wire):
    registries = roster("registry")
    push = input(tag=str, digest=str)
    freeze = input(tag=str)

    Wire.pushed(to, tag, digest) <~ push(tag, digest) & registries(to)
    Wire.froze(to, tag) <~ freeze(tag) & registries(to)


class Registry(Wire):
    mirrors = roster("mirror")
    tags = table(tag=Key(str), digest=str, durable=True)
    frozen = table(tag=str, durable=True)
    assume("copies", tags, frozen)

    frozen(tag) <+ Wire.froze(_, tag)
    tags(tag, digest) <+- Wire.pushed(_, tag, digest) & notin(frozen(tag))
    Wire.moved(to, tag, digest) <~ Wire.pushed(_, tag, digest) & notin(frozen(tag)) & mirrors(to)


class Mirror(Wire):
    cache = table(tag=Key(str), digest=str, durable=True)
    assume("varies", cache)

    cache(tag, digest) <+- Wire.moved(_, tag, digest)


cluster = Cluster(builder=Builder * 2, registry=Registry * 3, mirror=Mirror * 2)
ORDERS = {"registry": "log", "mirror": "queue"}


def play(run):
    for i in range(3):
        run.insert("builder-0", "push", ("latest", f"a{i}"), ("v1", f"a{i}"))
        run.insert("builder-1", "push", ("latest", f"b{i}"))
        run.go(0.1)
    run.insert("builder-1", "freeze", ("v1",))
    run.quiet()
    before = dict(run.rows("registry-0", "tags"))
    run.insert("builder-0", "push", ("v1", "late"))
    run.quiet()
    assert "latest" in before
    for i in range(3):
        assert dict(run.rows(f"registry-{i}", "tags")) == before
    for i in range(2):
        assert dict(run.rows(f"mirror-{i}", "cache")) == before
