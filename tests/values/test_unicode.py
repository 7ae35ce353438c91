"""The methods of texts give the results of Unicode 14.0 on every Python."""

from hashlib import sha256

import pytest

from bloomish.lattices.plain_value_methods import OF_TEXT

SIGMA = "\u03a3"
SCRIPTS = (0, 0x3400), (0xA000, 0xAC00), (0xFB00, 0x12000), (0x16000, 0x17000), (0x1CC00, 0x20000)
"""The blocks in which Unicode adds letters with case, marks and digits."""
OF_PYTHON_3_11 = "50d4dc5d9ce59418"
"""The digest of the results of `str`'s own methods."""


def digest(method):
    """Return a digest of what the methods make of each character, and of its neighbours."""
    letters = [chr(code) for block in SCRIPTS for code in range(*block)]
    text = " ".join(f"A{SIGMA}{letter} {letter}a{SIGMA}{letter}a" for letter in letters)
    results = [method(name)(text) for name in ("casefold", "lower", "split", "title", "upper")]
    digits = [*filter(method("isdigit"), letters)]
    return sha256(ascii([*map("|".join, results), digits]).encode()).hexdigest()[:16]


@pytest.mark.slow
def test_each_character_gives_what_it_gives_on_python_3_11():
    assert digest(lambda name: OF_TEXT[name].run) == OF_PYTHON_3_11


@pytest.mark.parametrize(
    ("method", "text", "result"),
    [
        ("casefold", "Stra\xdfe \ua7cb", "strasse \ua7cb"),  # Unicode 16 folds it to U+0264
        ("upper", "\u0264\xe9\u0149", "\u0264\xc9\u02bcN"),
        ("lower", f"\u0130{SIGMA}'. {SIGMA}", "i\u0307\u03c2'. \u03c3"),
        ("title", "\u01c6A \u10fca", "\u01c5a \u10fcA"),  # Unicode 15 gives U+10FC a case
        ("isdigit", "1\xb2\u0663", True),
        ("isdigit", "\U00011f50", False),  # a digit of Unicode 15
        ("isdigit", "", False),
    ],
)
def test_a_later_character_has_no_case_and_is_no_digit(method, text, result):
    assert OF_TEXT[method].run(text) == result
