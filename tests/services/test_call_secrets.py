"""A call's secret is the same everywhere, and its key is only in stores and backups."""

import hmac
import io
import re
from pathlib import Path

import pytest

from bloomish import (
    Key,
    ProgramError,
    Refused,
    Service,
    compile,
    connect,
    operation,
    partition,
    query,
    table,
    variables,
)
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.cli.main import run as main
from bloomish.runtime.client.service.call_encoding import REPEATED
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.trace.secret_key_redaction import new_key, redact_keys
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.web.api.served import served
from tests.services.programs import invitations
from tests.services.simulated import cluster_of, groups_of, under_all_faults
from tests.waiting import until

THREE = ("replica-0", "replica-1", "replica-2")
(code,) = variables("code")


def is_in(key, text):
    digits = key.partition(":")[2][:16].encode()
    return digits in text or digits.hex().encode() in text


def key_at(node):
    ((_, key),) = node.contents("serving.secret_key")
    return key


def test_a_call_that_keys_a_row_by_its_secret_is_free():
    assert "invite" in plan_service(compile(invitations.Invitations)).free


def test_a_service_that_reads_no_secret_declares_none():
    assert not [c for c in compile(invitations.Groups).program.collections if "secret" in c.name]


def test_a_query_has_no_secret_and_a_secret_chooses_no_group():
    with pytest.raises(ProgramError, match="a query has no secret"):

        class Asking(Service, offline=True):
            ask = query().returns(code=str)
            ask.answer(code) <= ask.secret(code)

    with pytest.raises(ProgramError, match="does not follow from the arguments"):

        class Routed(Service, offline=True):
            partition(by="code", groups=2)
            codes = table(code=Key(str), n=int)
            make = operation()
            codes(code, 1) <+ make.secret(code)  # fmt: skip


def test_a_key_is_blanked_in_text_in_hexadecimal_and_if_it_is_cut_short():
    key = new_key()
    text = f"{key} {key.encode().hex()} {key[:40]}...".encode()
    assert len(blanked := redact_keys(text)) == len(text) and not is_in(key, blanked)
    assert key != new_key()


@pytest.mark.slow
@pytest.mark.parametrize("build", [cluster_of, groups_of])
def test_replicas_and_groups_answer_as_one_machine_under_faults(build):
    service = invitations.Invitations if build is cluster_of else invitations.Split
    settings, fired = under_all_faults(build(service)), set()
    for seed in range(2):
        result = run_seed(settings, seed)
        assert not result.violations
        fired |= {rule for _, rule in result.fired}
    assert any(rule.startswith("serving.made_secret") for rule in fired)


@pytest.mark.slow
def test_a_secret_outlives_an_upgrade_an_import_and_a_restore(tmp_path, monkeypatch, capsys):
    target, repeated = f"{invitations.__file__}:cluster", {REPEATED: True, "idempotency_key": "bad"}
    with site_of(tmp_path, f"{invitations.__file__}:before", *THREE) as site:
        with pytest.raises(Refused, match="too small"):  # no attempt can have succeeded
            site.nodes[THREE[0]].ask("found", "tea", 0, timeout=60, **repeated)
        large = site.nodes[THREE[0]].ask("found", "all", 99, idempotency_key="bad", timeout=60)
        site.stop(*THREE)
        site.install(target)
        site.start(*THREE)
        until(lambda: all("invite" in one.collections for one in site.nodes.values()))
        # This version refuses these arguments, but the first attempt has succeeded.
        assert site.nodes[THREE[1]].ask("found", "all", 99, timeout=60, **repeated).id == large.id
        answers = [
            one.ask("invite", "tea", idempotency_key="k", timeout=60) for one in site.nodes.values()
        ]
        (key,) = {*map(key_at, site.nodes.values())}
        secret = hmac.new(key.encode(), answers[0].id.encode(), "sha256").hexdigest()[:32]
        assert [one.rows for one in answers] == [[(f"i-{secret}",)]] * 3
        for node in site.nodes.values():
            node.decided()
        assert site.run("backup", tmp_path / "backup")[0] == 0
        site.stop(*THREE)

        store = tmp_path / THREE[0] / f"{THREE[0]}.sqlite"
        assert main(["data", "export", str(store)]) == 0
        exported = capsys.readouterr().out
        assert secret in exported and not is_in(key, exported.encode())
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(exported.encode())))
        assert site.run("data", "import", store)[0] == 0
        site.start(THREE[0])
        assert key_at(site.nodes[THREE[0]]) == key

    (tmp_path / "new").mkdir()
    with site_of(tmp_path / "new", target, THREE[0], begins=False) as site:
        restoring = ("restore", tmp_path / "backup", "--data", site.folder / THREE[0])
        assert site.run(*restoring)[0] == 0
        site.start(THREE[0])
        assert key_at(site.nodes[THREE[0]]) == key


@pytest.mark.slow
def test_no_trace_log_or_console_has_the_key_but_why_explains_a_secret(tmp_path, capsys):
    trace, file = tmp_path / "trace.jsonl", tmp_path / "cluster.toml"
    target = str(tmp_path / "one_replica.py")
    Path(target).write_text(
        f"from {invitations.__name__} import Cluster, Invitations\n"
        "cluster = Cluster(replica=Invitations * 1)\n"
    )
    with served(target, "--trace", trace, "--cluster", file) as api, connect(cluster=file) as node:
        ((made,),) = node.ask("invite", "tea", timeout=60).rows
        node.decided()
        key = key_at(node)
        asked = {"token": api.secret, "node": THREE[0]}
        names = ("serving.secret_key", "serving.proposed_key")
        api.log_in()
        shown = [api.get("/-/rows", params=asked | {"table": name}).text for name in names]
        shown.append(api.get("/-/why", params=asked | {"row": "serving.secret_key(_, _)"}).text)
    assert re.fullmatch("i-[0-9a-f]{32}", made) and b"bloomish-key:xxx" in trace.read_bytes()
    assert not is_in(key, trace.read_bytes() + "".join([api.said, *shown]).encode())
    assert main(["why", f'invitations("{made}", _)', "--trace", str(trace)]) == 0
    assert 'invite("tea")' in capsys.readouterr().out
