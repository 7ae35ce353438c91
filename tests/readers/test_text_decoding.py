"""The bytes of a file become the same text, however an editor has saved them."""

import io

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish.ir import limits
from bloomish.readers.text_decoding import BadText, read_standard_input, read_text, stream_lines

TEXT = "größe,preis\n„Gruß“,3 €\n"
ENCODINGS = ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "cp1252"]


class Trickle(io.BytesIO):
    """A pipe from which one byte comes at a time."""

    def read1(self, size=-1):
        return super().read1(1)


def decoded(data, stream=io.BytesIO, encoding="utf-8"):
    return "".join(stream_lines(stream(data), "file", encoding=encoding.removesuffix("-sig")))


@pytest.mark.parametrize("stream", [io.BytesIO, Trickle])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ENCODINGS)
def test_every_encoding_and_line_end_gives_the_same_text(encoding, end, stream):
    assert decoded(TEXT.replace("\n", end).encode(encoding), stream, encoding) == TEXT


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-le", "utf-32"])
def test_no_encoding_is_guessed(encoding, tmp_path):
    with pytest.raises(BadText, match=r"file:1: .*\n  help: .*`--encoding cp1252`"):
        decoded(TEXT.encode(encoding))
    (file := tmp_path / "program").write_text(TEXT, encoding)
    with pytest.raises(BadText, match="save the file as UTF-8$"):
        read_text(file)


def test_a_file_in_another_encoding_than_the_named_one_is_refused():
    with pytest.raises(BadText, match="file:2: this line is not UTF-16"):
        decoded("a\nbc".encode("utf-16")[:-1], encoding="utf-16")
    with pytest.raises(BadText, match="--encoding utf-16-le"):
        decoded(b"a,b\n", encoding="utf-16")
    with pytest.raises(BadText, match="says that it is UTF-8, not cp1252"):
        decoded(TEXT.encode("utf-8-sig"), encoding="cp1252")


def test_the_standard_input_is_decoded_like_a_file(monkeypatch):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(TEXT.encode("utf-8-sig"))))
    assert read_standard_input() == TEXT


@pytest.mark.parametrize(
    ("data", "said"),
    [
        ("a\nМосква\n".encode("cp1251"), "file:2: this line is not UTF-8"),
        ("a\n東京都\n".encode("shift_jis"), "file:2: this line is not UTF-8"),
        ("a\n北京\n".encode("gbk"), "file:2: this line is not UTF-8"),
        ("a\nMüller\n".encode("cp850"), "file:2: this line is not UTF-8"),
        ("é\n".encode() + "é\n".encode("cp1252"), "file:2: this line is not UTF-8"),
        ("é ".encode() + "é\n".encode("cp1252"), "file:1: this line is not UTF-8"),
        ("é\n".encode("cp1252") + "é\n".encode(), "file:1: this line is not UTF-8"),
        (b"abc\n" + "d\n".encode("utf-16-le"), "file:2: this line has a NUL"),
        (b"PK\x03\x04\x14", "a workbook"),
        (b"\x1f\x8b\x08", "gzip"),
    ],
)
def test_other_bytes_are_refused_with_a_fix(data, said):
    with pytest.raises(BadText, match=f"{said}.*\n  help: "):
        decoded(data)


def test_a_line_that_is_reported_keeps_its_place():
    faults = []
    data = "é\n".encode() + b"\xff\nb\n"
    assert list(stream_lines(io.BytesIO(data), "file", faults.append)) == ["é\n", "\n", "b\n"]
    assert [str(one)[:7] for one in faults] == ["file:2:"]


def test_lines_and_files_have_a_limit(monkeypatch, tmp_path):
    monkeypatch.setattr(limits, "LINE", 100_000)
    with pytest.raises(BadText, match=r"file:2: .* limit of 100,000 characters"):
        decoded(b"a\n" + b"x" * 200_000)
    monkeypatch.setattr(limits, "FILE", 10)
    (file := tmp_path / "long").write_text("abc\n" * 3)
    with pytest.raises(BadText, match="limit of 10 characters"):
        read_text(file)


@pytest.mark.slow
@settings(derandomize=True, deadline=None)
@given(st.text(st.characters(codec="utf-8", exclude_characters="\0\r\x1a\ufeff")))
def test_unicode_text_stays_as_it_is(text):
    for encoding in ("utf-8-sig", "utf-16"):
        assert decoded(text.encode(encoding), encoding=encoding) == text
