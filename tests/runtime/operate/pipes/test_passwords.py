"""The error about a wrong URL does not show the password in it."""

import pytest

from bloomish import BloomishError
from bloomish.runtime.operate.pipes.endpoint_lookup import resolve_sink, resolve_source


@pytest.mark.hosted  # it needs the drivers
@pytest.mark.parametrize(
    "url",
    [
        "postgresql://ada:sesame%@127.0.0.1/shop",
        "postgresql://ada:sesame/sesame@127.0.0.1/shop",
        "postgresql://ada:sesame@sesame@127.0.0.1/shop",
        "postgresql://ada:sesame@[::1/shop",
        "postgresql://127.0.0.1/shop?password=sesame%zz",
        "kafka://ada:sesame/sesame@127.0.0.1/clicks",
    ],
)
def test_a_sink_does_not_quote_it(url):
    with pytest.raises(BloomishError, match="this is no URL") as raised:
        resolve_sink(url, "")
    assert "sesame" not in str(raised.value)


@pytest.mark.hosted
def test_an_at_sign_may_be_encoded_or_in_the_query():
    for url in ("postgresql://ada:a%40b@127.0.0.1/shop", "postgresql://127.0.0.1/shop?user=a@b"):
        assert resolve_sink(url, "") is not None


def test_a_source_does_not_take_a_url_for_a_file():
    with pytest.raises(BloomishError, match="no source reads") as raised:
        resolve_source("postgresql://ada:sesame@127.0.0.1/shop", False)
    assert "sesame" not in str(raised.value)
