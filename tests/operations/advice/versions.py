"""Upgrades, rollbacks, and programs that do not fit their data."""

import pytest

from bloomish import BloomishError, join
from tests.operations.advice.kinds import GROUP, LABELLING, LABELS, NO_LOG, SERVICES, SINGLE
from tests.operations.advice.scenario import scenario
from tests.operations.advice.site import FILE
from tests.waiting import until


def release(site, kind):
    """Install a version, restart all nodes, and wait until the logs have switched."""
    site.install(kind)
    site.restart(*site.names)
    until(lambda: site.has_switched(*site.names), pause=0.1)
    site.wait_for_health()


@scenario(*SERVICES)
def data_that_a_rollback_has_hidden(site):
    plain = site.kind
    release(site, plain.having(LABELLING))
    site.put("later 0", "later 1")  # a word for each group
    release(site, plain)
    site.follow("declares them again, or run `bloomish admin drop-hidden")
    assert "hidden" not in site.wait_for_health()


@scenario(*SERVICES)
def rows_that_violate_a_new_invariant(site):
    site.put("too long a word")
    rule = "long(word) <= words(word, _) & word.startswith('too long')"
    release(site, site.kind.having(f"long = invariant(word=str)\n    {rule}"))
    assert "too long a word" in site.follow("list the violations with `bloomish query")


@scenario(*SERVICES, is_in_ci=False)
def a_version_that_would_lose_hidden_data(site):
    plain = site.kind
    release(site, plain.having(LABELLING))
    site.put("later 0", "later 1")  # a word for each group
    release(site, plain)
    site.stop(site.first)
    site.install(changed := plain.having(LABELS.replace("int", "str")))
    site.follow("do not need it, run `bloomish admin drop-hidden", site.refusal(site.first))
    site.install(plain)
    site.start(site.first)
    until(lambda: "hidden" not in site.wait_for_health())
    release(site, changed)


@scenario(*SERVICES, is_in_ci=False)
def a_version_that_lacks_a_migration(site):
    labelling = site.kind.having(LABELLING)
    migrating = labelling.having(
        "fill = migration(words=table(word=Key(str), mark=int))\n"
        "    labels(word, 2) <+ fill.words(word, _)"
    )
    release(site, migrating)
    release(site, labelling)
    site.follow("right for these rows, run `bloomish admin accept-version")
    until(lambda: "migration" not in site.wait_for_health())


@scenario(*SERVICES, begins=False)
def founders_with_different_programs(site):
    plain = site.kind
    site.install(plain.having(LABELLING))
    site.start(site.first)
    site.install(plain)
    site.start(*site.names[1:])

    def ask():
        return "same program" in (said := site.run("status --timeout 0.5", None)) and said

    site.follow("the file that `bloomish coordinate", until(ask), TARGET=site.program)
    site.restart(site.first, is_loaded=False)


@scenario(GROUP)
def a_group_that_becomes_a_single_node(site):
    def take_replicated_out():
        site.names = ["keep-0"]
        site.install(SINGLE)

    site.stop(*site.running)
    site.ports["keep-0"] = site.ports[site.spare]
    take_replicated_out()
    said = site.refusal("keep-0", site.folder(site.first))
    site.names = site.replicas
    site.install(GROUP)
    site.start(*site.names)
    site.wait_for_health()
    site.follow("single nodes, run `bloomish backup", said, BACKUP="copy")
    take_replicated_out()
    site.follow_restore("take `replicated` out, and run `bloomish restore", said, BACKUP="copy")


@scenario(GROUP)
def a_member_of_a_group_inside_a_program(site):
    site.stop(site.first)
    with pytest.raises(BloomishError) as refusal, join(FILE, name=site.first, data="state"):
        pass
    choices = {"FILE": FILE, "DIR": site.folder(site.first)}
    site.spawn(*site.printed_command("start it with `bloomish node", str(refusal.value), **choices))


@scenario(NO_LOG)
def a_durable_row_that_an_old_receiver_cannot_read(site):
    newer = site.kind.edited(
        "class Front(Wire):",
        """    note = channel(to=Address, word=str, durable=True)

class Front(Wire):
    jot = input(word=str)
    Wire.note("keep-0", word) <~ jot(word)""",
    )
    site.install(newer)
    site.restart("front-0")
    with site.connect() as front:
        front.insert("jot", [("unread",)])
    assert "has discarded 1 durable row" in site.follow("them, `bloomish rejected --discard")
    until(lambda: "unread" in site.run("rejected"))
