"""An `authorize` function that admits whoever knows one token.  Exported deployments use it."""

import hmac
import os
from base64 import b64decode
from pathlib import Path

from starlette.exceptions import HTTPException
from starlette.requests import Request

FILE = "BLOOMISH_TOKEN_FILE"
"""The environment variable with the path of the token."""


def authorize(request: Request) -> bool:
    """Admit a request with the token as its bearer token, or as the password of any user."""
    wanted = Path(os.environ[FILE]).read_bytes().strip()
    if wanted and hmac.compare_digest(
        _given_token(request.headers.get("authorization", "")), wanted
    ):
        return True
    why = "the token is missing or wrong\n  help: send `Authorization: Bearer TOKEN`"
    raise HTTPException(401, why, {"WWW-Authenticate": 'Basic realm="bloomish"'})


def _given_token(header: str) -> bytes:
    scheme, _, text = header.partition(" ")
    if scheme.lower() == "bearer":
        return text.encode()
    try:
        return b64decode(text).partition(b":")[2] if scheme.lower() == "basic" else b""
    except ValueError:
        return b""
