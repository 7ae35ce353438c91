"""Unpacks the archives that tests have recorded or built."""

import tarfile


def unpack(path, folder, only=None):
    """Unpack an archive, or only the file or folder of this name at its top."""
    with tarfile.open(path) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # from Python 3.11.4 on
        archive.extractall(folder, (one for one in archive if only in (None, _top(one))))


def _top(member):
    return member.name.partition("/")[0]
