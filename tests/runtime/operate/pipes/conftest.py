"""One broker and one PostgreSQL for all tests of this folder."""

import pytest


# The drivers are imported late, because the other tiers collect this file, too.
@pytest.fixture(scope="session")
def broker():
    from tests.runtime.operate.pipes.servers import JARS, Broker, running

    if not JARS.exists():
        pytest.skip("no broker: run `make build/kafka`")
    with running(Broker) as server:
        yield server


@pytest.fixture(scope="session")
def postgresql():
    from tests.runtime.operate.pipes.servers import Postgresql, running

    with running(Postgresql) as server:
        yield server
