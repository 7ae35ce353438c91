"""Session tokens: what a session has done and seen, as text that fits into a cookie or a header."""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache, partial
from urllib.parse import quote, unquote

from bloomish.runtime.client.errors import RequestFailed

_NAME = r"[A-Za-z0-9_.~%-]{0,400}"
_NUMBER = r"[0-9]{1,18}"
_FORM = re.compile(rf"{_NAME}!{_NUMBER}(!{_NAME}!{_NUMBER}){{0,100}}")
_quoted = lru_cache(64)(partial(quote, safe=""))  # each write makes a token with the same names


class Token(str):
    """A session token.

    A call with this token sees every write that its session has made or seen, at any replica.

    `a | b` is a token that covers the writes of both `a` and `b`.
    """

    cluster: str
    """The identity of the cluster; "" if it had none when the token was made."""
    position: int
    """The session has seen the log before this position."""
    needs: Mapping[str, int]
    """Maps a replica (with its disk) to the number of its last free call that the session has seen,
    and that may not be in the log yet.
    """
    parts: tuple[str, int, tuple[tuple[str, int], ...]]
    """The token as rules read it."""

    @classmethod
    def of(cls, cluster: str, position: int, needs: Iterable[tuple[str, int]]) -> Token:
        """Return the token with these parts."""
        pairs = sorted(needs)
        text = f"{_quoted(cluster)}!{position}"
        for name, number in pairs:
            text += f"!{_quoted(name)}!{number}"
        token = cls(text)
        token.cluster = cluster
        token.position = position
        token.needs = dict(pairs)
        token.parts = (cluster, position, tuple(pairs))
        return token

    @classmethod
    def read(cls, text: str | None) -> Token:
        """Parse a token.  An empty text or None gives the token of a new session."""
        if isinstance(text, Token) and hasattr(text, "needs"):
            return text
        if text is None or text == "":
            return NEW
        if not isinstance(text, str) or not _FORM.fullmatch(text):
            raise RequestFailed(
                f"{text!r:.80} is not a session token",
                fix="pass the `token` of an earlier answer, or None for a new session",
            )
        words = text.split("!")
        first, *needs = zip(map(unquote, words[::2]), map(int, words[1::2]), strict=True)
        return cls.of(*first, needs)

    def __or__(self, text: str | None) -> Token:
        if text is self or text == self:
            return self
        other = text if isinstance(text, Token) and hasattr(text, "needs") else Token.read(text)
        later, earlier = (self, other) if self.position >= other.position else (other, self)
        if not earlier.needs:
            return later
        newer = {
            name: last for name, last in earlier.needs.items() if last > later.needs.get(name, 0)
        }
        if not newer or len({later.cluster, earlier.cluster} - {""}) > 1:
            return later
        return Token.of(later.cluster, later.position, {**later.needs, **newer}.items())

    __ror__ = __or__

    def without(self, senders: Iterable[str]) -> Token:
        """Return the token without the free calls of these senders."""
        lost = set(senders)
        retained = (need for need in self.needs.items() if need[0] not in lost)
        return Token.of(self.cluster, self.position, retained)

    def sendable(self) -> tuple[str, int, tuple[tuple[str, int], ...]]:
        """Return the token as rules read it."""
        return self.parts


NEW = Token.of("", 0, ())
"""The token of a session that has seen nothing."""
