"""Advice to migrate a cluster, to export rows, and to import them.

Two states need the store of an early release.  Their scenarios make the check that finds such a
store fire, and follow the advice with today's store.
"""

import io
import shutil
from dataclasses import replace
from pathlib import Path

from tests.operations.advice.kinds import GROUP, LOG, NO_LOG, SERVICE
from tests.operations.advice.scenario import scenario
from tests.waiting import until

STORED_PLAN = "bloomish.runtime.node.replica.stored_plan"
UNCOORDINATED = replace(LOG, settings="")
STOCK = """left = counter(escrow=True)
    sold_out = invariant(n=int)
    buy = operation(word=str)
    left <= [(24,)]
    sold_out(n) <= left(n) & (n < 0)
    left.add(-1) <+ buy(word)"""


def store_of(site, name):
    return site.folder(name) / f"{name}.sqlite"


def give_as_input(site, text):
    site.monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))


def migrate(site, phrase, said):
    until(site.has_all_words)
    site.stop(*site.running)
    site.follow(phrase, said, DIR="state/{node}", NEW="new/{node}")
    site.data = "new"
    site.start(*site.names)


@scenario(UNCOORDINATED)
def a_role_that_gets_a_log(site):
    site.monkeypatch.setattr("bloomish.runtime.node.status.health.FRESH", 0)
    site.put("random key")
    until(site.has_all_words)
    site.stop(*site.running)
    site.install(LOG)
    site.start(*site.names, is_loaded=False)
    said = site.logged("gets a log")
    site.status("choose a replica")
    site.follow("the one that is right: `bloomish admin repair", said, NAME=site.first)


@scenario(NO_LOG, begins=False)
def a_node_that_has_begun_in_another_mode(site):
    site.start(*site.replicas)
    site.stop(*site.replicas)
    site.install(replace(NO_LOG, settings="# no line says whether to coordinate"))
    site.start("front-0", is_loaded=False)  # no peer runs that could tell it the mode
    site.put("first")
    site.start(*site.replicas, is_loaded=False)
    said = site.status("as written. So they exchange no rows")
    site.stop(*site.running)
    phrase = "`bloomish migrate ... and keeps the rows that"
    site.follow(phrase, said, DIR="state/{node}", NEW="new/{node}")
    site.data = "new"
    site.start(*site.names, is_loaded=False)


@scenario(LOG)
def a_stored_plan_that_cannot_be_made_again(site):
    with site.monkeypatch.context() as patch:
        patch.setattr("bloomish.runtime.node.replica.node_plan.recorded_plan", lambda _: None)
        patch.setattr(f"{STORED_PLAN}.dropped_coordination", lambda *_: {"a log"})
        patch.setattr(f"{STORED_PLAN}.plan_like_stored", lambda *_, **__: None)
        site.restart(site.first, is_loaded=False)
        said = site.logged("to add a node")
    migrate(site, "to add a node ... `bloomish migrate", said)


@scenario(LOG)
def tables_that_an_early_release_has_copied(site):
    with site.monkeypatch.context() as patch:
        patch.setattr("bloomish.runtime.node.startup.copied_own_tables", lambda _: ["words"])
        site.restart(site.first)
        said = site.logged("may have lost rows")
    migrate(site, "with your records ... `bloomish migrate", said)


@scenario(LOG)
def an_export_of_another_mode(site):
    until(site.has_all_words)
    site.stop(*site.running)
    exports = {name: site.run(f"data export {store_of(site, name)}") for name in site.names}
    site.data = "imported"
    site.install(UNCOORDINATED)
    give_as_input(site, exports[site.first])
    said = site.run(f"data import {store_of(site, site.first)}", status=2)
    site.install(LOG)
    for name, rows in exports.items():
        give_as_input(site, rows)
        site.run(f"data import {store_of(site, name)}")
    site.install(UNCOORDINATED)
    phrase = "the mode that wrote it ... `bloomish migrate"
    site.follow(phrase, said, DIR="imported/{node}", NEW="new/{node}")
    site.data = "new"
    site.start(*site.names)


@scenario(LOG, SERVICE)
def the_export_of_another_replica(site):
    until(site.has_all_words)
    site.stop(*site.running)
    rows = site.run(f"data export {store_of(site, site.first)}")
    Path("rows.jsonl").write_text(rows)
    give_as_input(site, rows)
    said = site.run(f"data import {store_of(site, site.second)}", status=2)
    site.follow_restore("from them, run `bloomish restore", said, EXPORT="rows.jsonl")


@scenario(GROUP)
def an_import_into_a_member_of_a_group(site):
    site.stop(site.first)
    give_as_input(site, "")
    said = site.run(f"data import {store_of(site, site.first)}", status=2)
    site.start(site.first)
    site.wait_for_health()
    site.follow("`bloomish backup BACKUP`, stop all nodes", said, BACKUP="copy")
    site.stop(*site.running)
    site.follow("`bloomish restore BACKUP --data DIR", said, BACKUP="copy", DIR="new")
    give_as_input(site, site.run("data export new/keep-0.sqlite").replace('"first"', '"changed"'))
    site.run("data import new/keep-0.sqlite")
    site.words ^= {"first", "changed"}
    for name in site.names:
        site.start(name, folder=shutil.copytree("new", name))


@scenario(replace(SERVICE.having(STOCK), size=1))
def an_import_that_lowers_a_counter_below_its_rights(site):
    with site.connect() as node:
        node.ask("buy", "milk")
        node.decided()
    site.stop(site.first)
    rows = site.run(f"data export {store_of(site, site.first)}")
    give_as_input(site, rows.replace('"value": 23', '"value": 1'))
    said = site.run(f"data import {store_of(site, site.first)}", status=2)
    give_as_input(site, rows)
    site.run(f"data import {store_of(site, site.first)}")
    site.start(site.first)
    site.follow("then change it with `bloomish exec", said, STATEMENT='UPDATE "left" SET value = 1')
    with site.connect() as node:
        assert node.contents("left") == [(1,)]
