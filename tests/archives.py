"""Unpacks the archives that tests have recorded or built."""

import io
import lzma
import tarfile
from functools import lru_cache


def unpack(path, folder, only=None):
    """Unpack an archive, or only the file or folder of this name at its top."""
    with tarfile.open(fileobj=io.BytesIO(_content(path))) as archive:
        archive.extractall(folder, (one for one in archive if only in (None, _top(one))))


@lru_cache(1)  # the tests of one release follow each other
def _content(path):
    return lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()


def _top(member):
    return member.name.partition("/")[0]
