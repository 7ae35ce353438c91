"""The API reference is what the signatures and docstrings say."""

from tests import api_page


def test_the_page_is_up_to_date() -> None:
    assert api_page.PAGE.read_text() == api_page.page(), "make it anew: python -m tests.api_page"


def test_the_page_has_methods_with_their_types() -> None:
    page = api_page.page()
    assert "### `RemoteNode`" in page and "- `await insert(collection: str, " in page
    assert "coordinate: bool | None = None" in page and "0x" not in page
