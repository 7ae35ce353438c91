"""`bloomish status --web` on running clusters, as curl and a browser see it."""

import json
import signal
import subprocess
import sys

import psutil
import pytest

from bloomish.cli.main import run
from tests.runtime.web.api.served import served, serving
from tests.runtime.web.console.page import Page
from tests.waiting import until

POST = """
from bloomish import Cluster, Key, Service, _, notin, operation, query, table, task, variables

n, text = variables("n text")

def deliver(key: str, n: int) -> str:
    raise OSError("<i>no</i> stamps")

class Post(Service):
    letters = table(n=Key(int), text=str)
    delivered = table(n=Key(int), text=str)
    write = operation(n=int, text=str)
    read = query(n=int).returns(text=str)
    send = task(deliver, n=int)

    write.refuse("negative") <= write(n, _) & (n < 0)
    letters(n, text) <+ write(n, text)
    read.answer(text) <= read(n) & letters(n, text)
    send.due(n) <= letters(n, "urgent") & notin(delivered(n, _))
    delivered(n, text) <+ send(n, text)

cluster = Cluster(post=Post * 3)
"""


@pytest.fixture(scope="module")
def post(tmp_path_factory):
    """Yield the API of a cluster with 60 letters, a console of its file, and that file."""
    folder = tmp_path_factory.mktemp("post")
    (folder / "console_post.py").write_text(POST)
    file = folder / "cluster.toml"
    with (
        served(folder / "console_post.py", "--cluster", file, "--data", folder / "data") as api,
        serving("status", "--cluster", file, "--web", "0") as console,
    ):
        console.log_in()
        console.get("/-/state")  # the nodes count from now on
        for n in range(-3, 60):
            api.post("/write", json={"n": n, "text": f"letter {n}"})
        yield api, console, file


@pytest.mark.slow
def test_each_call_is_counted_once(post):
    _, console, _ = post

    def counted():
        intervals = console.get("/-/state").json()["intervals"]
        calls = [one["calls"].get("post write", {}) for one in intervals]
        return [sum(one.get(outcome, 0) for one in calls) for outcome in ("ok", "refused")]

    until(lambda: sum(counted()) >= 63)
    assert counted() == [60, 3]


@pytest.mark.slow
def test_it_only_reads_and_is_guarded_like_the_api(post):
    api, console, _ = post
    refused = console.post("/-/api/post/write", json={"n": 999, "text": "x"})
    assert refused.status_code == 403 and "--web-writes" in refused.json()["help"]
    assert api.get("/read?n=999&latest=true").json() == {"rows": []}
    read = console.post("/-/api/post/read?latest=true", json={"n": 7})
    assert read.json() == {"rows": [{"text": "letter 7"}]}
    routes = "state roles reasons picture rows why tables page.js plotly.js api/post/read?n=7"
    for path in ("/", *(f"/-/{route}" for route in routes.split())):
        for foreign in ({"Host": "post.example"}, {"Origin": "http://post.example"}):
            assert console.get(path, headers=foreign).status_code == 403, path
    assert console.post("/-/state", json={}).status_code == 405
    assert (console.head("/").status_code, console.head("/").text) == (200, "")


@pytest.mark.slow
def test_a_bad_question_gets_the_reason(post):
    _, console, _ = post
    rows = "rows?node=post-1&table=letters"
    for route, said in {
        "state?after=soon": "`after`",
        f"{rows}&start=-1": "`start`",
        f"{rows}&start=1e9": "only the first",
        f"{rows}&where.n=many": "n=many",
        f"{rows}&where.colour=red": "no column",
        "rows?node=post-1&table=parcels": "no collection",
        "rows?node=post-9&table=letters": "no node",
        "why?node=post-1&row=letters(": "cannot read",
        "page.html": "there is no",
    }.items():
        response = console.get(f"/-/{route}")
        assert response.status_code in (404, 422) and said in response.json()["reason"], route


@pytest.mark.slow
def test_the_page_has_rows_a_failing_task_and_a_killed_node(post, browser):
    api, console, file = post
    page = Page(browser, console.console_url)
    page.says("#health", "Healthy")
    page.until(lambda: page.texts(".plot .legendtext")[:3] == ["succeeded", "refused", "failed"])

    page.follow("Tables")
    page.until(lambda: page.rows() == [[str(n), f"letter {n}"] for n in range(50)])
    page.find(".range + button + button").click()
    page.says(".range", "rows 51–60")
    page.find("[data-column=n]").send_keys("> 58")
    api.post("/write", json={"n": 60, "text": "urgent"})
    page.until(lambda: page.rows() == [["59", "letter 59"], ["60", "urgent"]])
    page.find("tbody tr").click()
    page.says(".why", 'letters(59, "letter 59")')

    page.follow("Tasks")
    page.says("tr.troubled", "<i>no</i> stamps")
    page.follow("Operations")
    page.says("main", "This console only reads")
    page.follow("Overview")
    page.says(".findings .warn", "<i>no</i> stamps")
    assert page.texts("main i") == [] and browser.get_log("browser") == []

    (leader,) = (row[0][:6] for row in page.rows() if row[1] == "leads")
    children = psutil.Process(api.process.pid).children()
    next(one for one in children if leader in one.cmdline()).kill()
    page.until(lambda: page.texts("#health") == ["1 problem"])
    page.until(lambda: {"down", "leads", "up"} <= {row[1] for row in page.rows()})
    command = [sys.executable, "-m", "bloomish", "status", "--cluster", file, "--format", "json"]
    problem = json.loads(subprocess.run(command, capture_output=True).stdout)["problems"][0]
    text, fix = problem.split("\n  help: ")
    assert fix.startswith("start it again")
    page.says(".findings li.bad", text.replace(":", " does not answer:", 1) + "Start it again")

    console.process.send_signal(signal.SIGINT)
    page.says("#outdated", "does not answer")
    assert page.texts("#health") == ["Unknown"]
    browser.get("about:blank")


@pytest.mark.slow
def test_a_program_has_its_picture_and_the_traffic_of_its_channels(browser, tmp_path):
    (tmp_path / "ping.py").write_text(PING)
    with served(tmp_path / "ping.py") as console:
        page = Page(browser, f"{console.console_url}#view=program")
        page.until(lambda: [row[0] for row in page.rows() if row[1] not in "0–"] == ["ping"])
        assert page.rows()[1] == ["unused", "0"]
        browser.switch_to.frame(page.find("iframe"))
        page.says("#drawn", "heard")
        browser.get("about:blank")


PING = """
from bloomish import (
    Address, Cluster, Program, _, channel, output, periodic, roster, variables,
)

peer, sender = variables("peer sender")

class Ping(Program):
    peers = roster("node")
    beat = periodic(0.1)
    ping = channel(to=Address, sender=str)
    unused = channel(to=Address)
    heard = output(sender=str)

    ping(peer, "me") <~ beat(_) & peers(peer)
    heard(sender) <= ping(_, sender)

cluster = Cluster(node=Ping * 2)
"""


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("--web", "would listen on 127.0.0.1 8080"),
        ("--web 0.0.0.0:81", "add `--web-cert FILE` and `--web-authorize"),
        ("--web --format json", "cannot be combined"),
        ("--web-writes", "need --web"),
    ],
)
def test_where_it_listens_and_what_it_refuses(tmp_path, monkeypatch, capsys, options, said):
    def open_listener(host, port):
        raise OSError(f"would listen on {host} {port}")

    monkeypatch.setattr("bloomish.runtime.web.api.listener.open_listener", open_listener)
    (file := tmp_path / "cluster.toml").write_text('[nodes]\na-0 = "127.0.0.1:1"\n')
    assert run(["status", "--cluster", str(file), *options.split()]) == 2
    assert said in capsys.readouterr().err
