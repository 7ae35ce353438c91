"""`authorize` sees the arguments that the call gets, also if a request uses a former name."""

import json

import pytest

from bloomish import Renamed, Service, asgi, query, table, variables
from tests.runtime.node.support import async_test
from tests.runtime.web.api.test_asgi import request

text, user = variables("text user")


class Diary(Service):
    notes = table(user=str, text=str)
    notes <= [("ada", "private to ada"), ("bob", "private to bob")]
    read = query(user=Renamed(str, "author")).returns(text=str)

    read.answer(text) <= read(user) & notes(user, text)


async def by_arguments(asked):
    return (await asked.json()).get("user", "bob") == "bob"


async def by_url_or_body(asked):
    given = json.loads(await asked.body()) if asked.method == "POST" else asked.query_params
    return given.get("user", "bob") == "bob"


def requests_for(arguments):
    in_url = "&".join(map("=".join, arguments.items()))
    yield f"/read?{in_url}&latest=true", None
    yield "/read", arguments
    yield f"/read/watch?{in_url}", None
    yield "/watch.events", {"watches": [{"query": "read", "arguments": arguments}]}


@pytest.mark.slow
@async_test
async def test_a_former_name_does_not_get_past_authorize():
    checks = []

    async def authorize(asked):
        return await checks[-1](asked)

    api = asgi(Diary, authorize=authorize, timeout=60)
    async with api.lifespan():
        for check in (by_arguments, by_url_or_body):
            checks.append(check)
            for arguments, status in (
                ({"author": "bob"}, 200),
                ({"author": "ada"}, 403),
                ({"user": "ada"}, 403),
                ({"user": "ada", "author": "bob"}, 403),
                ({"user": "bob", "author": "ada"}, 422),
            ):
                for url, body in requests_for(arguments):
                    response = await request(api, url, body, leave=b"private")
                    assert response.status == status, (url, body)
                    assert ("private to bob" in response.text) == (status == 200)
