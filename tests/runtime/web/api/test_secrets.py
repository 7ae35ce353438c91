"""No response tells a caller a stored value that no query shows.

A generator composes services from ways to trip over a secret row, and from kinds of calls.  A user
then tries every route.  Python's client must see the secret in these calls, or they test nothing.
"""

import asyncio
import json
import logging
import random
import re
from urllib.request import urlopen

import pytest

from benchmarks.embedded import free_ports
from bloomish import Failed, ProgramError, Refused, asgi, connect, join
from bloomish.targets.program_loading import load
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.web.api.served import served
from tests.runtime.web.api.test_asgi import request
from tests.waiting import until

SECRET = "zq7-secret"
HEAD = """
from bloomish import *

key, n, text, other = variables("key n text other")

@function
def parsed(text: str) -> int:
    return int(text)

@function
def looked_up(text: str) -> int:
    return {}[text]

@function
def shouted(text: str) -> int:
    raise ValueError(f"first line\\n  help: {text}")

def user(request):
    return request.headers.get("User")

class Vault(Service):
    vault = table(key=Key(str), text=str)
    view = scratch(key=str, text=str)
    store = operation(key=str, text=str)
    vault <+ store
    view <= vault
"""
WRITES = [
    # an invariant
    "t# = table(key=str, n=int); bad# = invariant(text=str)\n"
    "t#(key, 1) <+ call#(key)\nbad#(text) <= t#(key, _) & ROWS(key, text)",
    # an invariant over a counter
    "t# = counter(key=str); bad# = invariant(text=str, n=int)\n"
    "t#.add(key, -1) <+ call#(key)\nbad#(text, n) <= t#(key, n) & (n < 0) & ROWS(key, text)",
    # a conflict of keys
    "t# = table(key=Key(str), text=Key(str), n=int)\n"
    "t#(key, text, n) <+ call#(key) & ROWS(key, text) & each(n, (1, 2))",
    # a reference
    "t# = table(key=str, text=str); to# = table(key=Key(str), text=Key(str), n=int)\n"
    "bad# = reference(t#, ('key', 'text'), to=to#)\nt#(key, text) <+ call#(key) & ROWS(key, text)",
    # a function in a write, and in an invariant
    "t# = table(key=str, n=int)\nt#(key, FAILS(text)) <+ call#(key) & ROWS(key, text)",
    "t# = table(key=str, n=int); bad# = invariant(key=str)\nt#(key, 1) <+ call#(key)\n"
    "bad#(key) <= t#(key, _) & ROWS(key, text) & (FAILS(text) > 0)",
]
READS = [
    "call#.answer(FAILS(text)) <= call#(key) & ROWS(key, text)",
    "call#.refuse('no') <= call#(key) & ROWS(key, text) & (FAILS(text) > 0)\n"
    "call#.answer(1) <= call#(_)",
]


def generated(seed):
    """Return the text of a service whose calls `call0`, `call1`, ... all trip over the secret."""
    choose, parts = random.Random(seed).choice, []
    kinds = ["operation(key=str)", "operation(key=str, ordered=True)"]
    calls = [(choose(kinds), way) for way in WRITES]
    calls += [(f"{choose(kinds)}.returns(n=int)", choose(READS))]
    paged = ("", ".first(1, by='n')")
    calls += [(f"query(key=str).returns(n=int){choose(paged)}", way) for way in READS]
    for number, (kind, way) in enumerate(calls):
        way = re.sub("FAILS", lambda _: choose(["parsed", "looked_up", "shouted"]), way)
        way = way.replace("ROWS", choose(["vault", "view"]))
        way += choose(["", "\ncall#.refuse('banned') <= (caller() == 'mallory')"])
        parts += f"call# = {kind}\n{way}".replace("#", str(number)).split("\n")
    parts += ["partition(by='key', groups=2)"] * (seed % 3 == 2)
    body = "".join(f"    {line}\n" for line in parts)
    return f"{HEAD}{body}\ncluster = Cluster(vault=Vault * {3 if seed % 3 == 1 else 1})\n"


def responses(api):
    """Try every route as a user, with fitting and with unfitting arguments."""
    api.headers["User"] = "eve"
    paths = api.get("/openapi.json").json()["paths"]
    for arguments in ({"key": "k"}, {"key": 1}, {}):
        for path, methods in paths.items():
            if path != "/store" and "post" in methods:
                for headers in ({}, *[{"Idempotency-Key": "again"}] * 2):
                    yield api.post(path, json=arguments, headers=headers)
            if "get" in methods and arguments != {"key": 1}:
                for more in ({}, {"latest": "true"}, {"cursor": "x"}, {"session": "x!99"}):
                    yield api.get(path, params=arguments | more)
        watches = [{"query": path.split("/")[1], "arguments": arguments} for path in paths]
        if arguments != {"key": 1}:
            yield api.post("/watch.events", json={"watches": watches})
    node = "vault-0"
    console = (
        f"state roles reasons tables rows?node={node}&table=vault why?node={node}&row=vault(_,_)"
    )
    for path in ("/", "/openapi.json", "/vault", *(f"/-/{one}" for one in console.split())):
        yield api.get(path)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("seed", range(3))
def test_no_route_shows_a_row_that_no_query_shows(tmp_path, seed):
    (file := tmp_path / f"vault_{seed}.py").write_text(generated(seed))
    cluster = tmp_path / "cluster.toml"
    with served(file, f"--api-caller={file}:user", "--cluster", cluster, "--log-rows") as api:
        with connect(cluster, timeout=60) as node:
            token = node.ask("store", "k", SECRET, timeout=60).token
            for name in (calls := sorted(set(re.findall(r"call\d+", generated(seed))))):
                with pytest.raises((Refused, Failed), match=SECRET):
                    node.acting_as("eve").ask(name, "k", timeout=60)
        api.headers["Bloomish-Session"] = token
        assert api.get("/openapi.json", headers={"User": "eve"}).json()["security"]
        seen = [(one.url, one.status_code, f"{one.headers}{one.text}") for one in responses(api)]
    assert [one for one in seen if SECRET in one[2] or one[1] == 500] == []
    errors = [text for *_, text in seen if '"refused"' in text or '"failed"' in text]
    assert len(errors) >= 3 * len(calls)
    for name in calls:
        assert re.search(f"{name} of the caller 'eve' has ended with: .*{SECRET}", api.said)


SEATS = """
from bloomish import *

seat, user, other = variables("seat user other")

class Seats(Service):
    sold = table(seat=str, user=str)
    twice = invariant(seat=str, user=str)MARK
    buy = operation(seat=str, user=str, ordered=True)
    sold <+ buy
    twice(seat, user) <= sold(seat, user) & sold(seat, other) & (user < other)

cluster = Cluster(seats=Seats * 1)
"""
EVE = {"caller": lambda _: "eve"}
NOBODY = {"caller": lambda _: None, "authorize": lambda _: True}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mark", "options", "is_shown"),
    [
        ("", EVE, False),
        (".public()", EVE, True),
        ("", NOBODY, False),
        ("", EVE | {"error_details": True}, True),
        ("", {}, True),
    ],
)
def test_who_sees_the_rows_of_an_invariant(tmp_path, caplog, mark, options, is_shown):
    name, (port,) = f"seats_{tmp_path.name[-1]}.py", free_ports(1)
    (tmp_path / name).write_text(SEATS.replace("MARK", mark))
    file = tmp_path / "cluster.toml"
    file.write_text(f'program = "{name}"\n[nodes]\nseats-0 = "127.0.0.1:{port}"\n')

    async def main():
        async with join(file, name="seats-0", in_memory=True) as node:
            await node.ask("buy", "A1", SECRET, timeout=60)
            response = await request(asgi(node, **options), "/buy", {"seat": "A1", "user": "zz"})
            await node.status()  # the node has taken all earlier requests
            return json.loads(response.text)

    with caplog.at_level(logging.DEBUG, "bloomish"):
        refusal = asyncio.run(main())
    assert refusal == {"error": "refused", "reason": "twice", "rows": [["A1", SECRET]] * is_shown}
    assert SECRET not in caplog.text  # the node has no `--log-rows`


def test_a_caller_is_not_told_where_the_service_should_be(tmp_path, caplog):
    response = asyncio.run(request(asgi(tmp_path / "missing.toml", **EVE), "/buy", {}))
    assert response.status == 503 and "missing" not in response.text
    assert "missing.toml" in caplog.text


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("table(seat=str, user=str)", "table(seat=str, user=str).public()", "of an invariant"),
        ("Service", "Program", "belongs in a service"),
    ],
)
def test_only_an_invariant_of_a_service_is_public(tmp_path, old, new, said):
    text = SEATS.replace("MARK", ".public()").replace(old, new)
    (file := tmp_path / f"seats_{len(old)}_wrong.py").write_text(text)
    with pytest.raises(ProgramError, match=said):
        load(str(file))


LEAKY = """
from bloomish import *
from bloomish import _

key, text = variables("key text")

@function
def parsed(text: str) -> int:
    return int(text)

def send(key: str, text: str) -> str:
    raise LookupError(text)

def echo(key: str, text: str) -> int:
    return text

class Post(Service):
    letters = table(text=str)
    sizes = table(n=int)
    store = operation(text=str, ordered=True)
    measure = operation(ordered=True)
    mail = task(send, text=str)
    misfit = task(echo, text=str)
    alarm = timer(text=str)
    letters <+ store
    sizes(parsed(text)) <+ measure() & letters(text)
    mail.due <= letters
    letters(text) <- mail(text, _)
    misfit.due <= letters
    letters(text) <- misfit(text, _)
    alarm.due <= letters
    sizes(parsed(text)) <+ alarm(text)
    # more

cluster = Cluster(post=Post * 1)
"""
MEASURE_ALL = """measure_all = migration(letters=table(text=str))
    sizes(parsed(text)) <+ measure_all.letters(text)"""


@pytest.mark.slow
def test_no_log_and_no_metric_has_a_row_of_a_call_a_task_a_timer_or_a_migration(
    tmp_path, caplog, capfd
):
    (port,) = free_ports(1)
    caplog.set_level(logging.DEBUG, "bloomish")
    for name, more in (("leaky", ""), ("leakier", MEASURE_ALL)):
        (tmp_path / f"{name}.py").write_text(LEAKY.replace("# more", more))
    options = {"name": "post-0", "data": tmp_path / "data", "http": f"127.0.0.1:{port}"}
    with site_of(tmp_path, str(tmp_path / "leaky.py"), "post-0", begins=False) as site:
        with join(site.file, **options) as node:
            node.ask("store", SECRET, timeout=60)
            with pytest.raises(Failed, match=SECRET):
                node.ask("measure", timeout=60)
            for said in ("mail has failed: LookupError", "misfit has failed", "alarm"):
                until(lambda said=said: said in caplog.text)
            until(lambda: SECRET in site.run("status")[1])
            with urlopen(f"http://127.0.0.1:{port}/metrics") as metrics:
                assert SECRET.encode() not in metrics.read()
        site.install(str(tmp_path / "leakier.py"))
        with join(site.file, **options):
            until(lambda: "the upgrade is called off" in caplog.text)
            with urlopen(f"http://127.0.0.1:{port}/metrics") as metrics:
                assert SECRET.encode() not in metrics.read()
    assert SECRET not in caplog.text  # which also has the tracebacks of the records
    assert SECRET not in "".join(capfd.readouterr())


@pytest.mark.slow
def test_run_logs_no_row_of_a_service_either(tmp_path):
    (file := tmp_path / "leaky_run.py").write_text(LEAKY)
    with served(file) as api:
        assert api.get("/ready.txt").text == "ready\n"
        assert api.post("/store", json={"text": SECRET}).ok
        assert api.post("/measure", json={}).status_code == 422
        api.log_in()
        until(lambda: SECRET in api.get("/-/state").text)  # the console shows a task's error
    assert "is tried again" in api.said and SECRET not in api.said
