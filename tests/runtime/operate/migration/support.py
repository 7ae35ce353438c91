"""Migrates the stopped cluster of a site in place."""

import shutil


def try_migration(site, *options):
    """Return the exit status and the output of `migrate`.  The new stores are in `new/`."""
    folders = (
        "--timeout",
        45,
        "--data",
        site.folder / "{node}",
        "--to",
        site.folder / "new" / "{node}",
    )
    return site.run("migrate", *folders, *options)


def migrate(site, *options):
    """Replace the data folder of each node by a migrated one."""
    status, said = try_migration(site, *options)
    assert status == 0, said
    for folder in (site.folder / "new").iterdir():
        shutil.rmtree(site.folder / folder.name, ignore_errors=True)
        folder.rename(site.folder / folder.name)
    (site.folder / "new").rmdir()
    return said
