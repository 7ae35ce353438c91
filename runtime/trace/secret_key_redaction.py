"""Draws the key of a service's secrets, and keeps it out of all that people read.

The key passes through the log, so commands, votes and snapshots hold it, too.  Each key begins with
a mark, by which it is found in any text, also among bytes that are written in hexadecimal.
"""

import logging
import re
from secrets import token_hex

from bloomish.programs.serving.records import BLANK_KEY, KEY_MARK

TEST_KEY = KEY_MARK + "0" * 64
"""The key in `sim` and `torture`, whose judge computes each secret, too."""
_MARK = KEY_MARK.encode()
_BLANK = BLANK_KEY.encode()
_HEX_MARK = _MARK.hex().encode()
_HEX_BLANK = _BLANK.hex().encode()
_KEY = re.compile(rb"%b[0-9a-f]{1,64}|%b(?:3[0-9]|6[1-6]){1,64}" % (_MARK, _HEX_MARK))


def new_key() -> str:
    """Return a key from the system's generator."""
    return KEY_MARK + token_hex(32)


def redact_keys(text: bytes) -> bytes:
    """Return a text in which each key, or its beginning, is blank.  The length stays the same."""
    if _MARK not in text and _HEX_MARK not in text:
        return text
    return _KEY.sub(lambda key: (_BLANK if _MARK in key[0] else _HEX_BLANK)[: len(key[0])], text)


def redact_keys_in_text(text: str) -> str:
    """Return what `redact_keys` returns, for a `str`."""
    return redact_keys(text.encode(errors="surrogatepass")).decode(errors="surrogatepass")


def redact_log_record(record: logging.LogRecord) -> bool:
    """Blank the keys in a record of a log.  This is a filter that passes every record."""
    text = record.getMessage()
    if (blanked := redact_keys_in_text(text)) != text:
        record.msg = blanked
        record.args = ()
    return True
