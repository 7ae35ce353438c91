"""What `backup` and `restore` advise."""

import signal
import time
from pathlib import Path
from types import SimpleNamespace

from tests.operations.advice.failing_commands import WITH_WORKER
from tests.operations.advice.kinds import GROUP, LOG, NO_LOG, SERVICE
from tests.operations.advice.scenario import scenario
from tests.operations.advice.site import FILE
from tests.waiting import until

HOUR = 3600


def follow_once(site, *words):
    """Run a continuous backup until it has its first full copy."""
    follower = site.spawn(*words)
    assert " rows from " in follower.stdout.readline()
    return follower


@scenario(SERVICE)
def a_continuous_backup_that_has_ended(site):
    follower = follow_once(site, "backup", "--follow", "my backups", "--cluster", FILE)
    site.status("backup: has all changes")
    follower.send_signal(signal.SIGTERM)
    follower.wait(60)
    later = SimpleNamespace(time=lambda: time.time() + HOUR)
    later.monotonic = lambda: time.monotonic() + HOUR
    with site.monkeypatch.context() as patch:
        patch.setattr("bloomish.runtime.node.clients.continuous_backup_requests.time", later)
        said = site.status("the backup lacks the changes")
    words = site.printed_command(
        "again: `bloomish backup --follow FOLDER", said, FOLDER="my backups"
    )
    site.put("meanwhile")
    site.spawn(*words)
    until(lambda: "up to 0 s ago" in (said := site.wait_for_health()) or "up to 1 s ago" in said)


@scenario(SERVICE, LOG)
def a_continuous_backup_without_its_index(site):
    follower = follow_once(site, "backup", "--follow", "my backups", "--cluster", FILE)
    follower.send_signal(signal.SIGTERM)
    follower.wait(60)
    said = site.run("restore 'my backups' --before 7 --data restored", status=2)
    assert "full copy" in site.follow("`bloomish restore ... --list", said)
    (copy,) = Path("my backups").glob("*.backup")
    next(Path("my backups").glob("index*")).unlink()
    said = site.run("restore 'my backups' --data restored", status=2)
    site.follow_restore("be restored alone: `bloomish restore", said, BACKUP=copy)


@scenario(NO_LOG, GROUP)
def a_continuous_backup_that_is_not_offered(site):
    until(site.has_all_words)
    said = site.run("backup --follow backups", status=2)
    site.follow("`bloomish backup BACKUP` copies all its", said, BACKUP="copy")
    site.stop(*site.running)
    site.data = "restored"
    site.run("restore copy --data restored/{node}")
    site.start(*site.names)


@scenario(WITH_WORKER)
def a_continuous_backup_that_would_lack_a_role(site):
    said = site.run("backup --follow backups", status=2)
    assert "worker-0" in site.follow(
        "`bloomish backup BACKUP` copies all nodes", said, BACKUP="copy"
    )


@scenario(LOG)
def a_backup_that_lacks_a_replica(site):
    site.stop(site.third)
    site.run("backup copy --all-nodes")
    site.stop(*site.running)
    said = site.run("restore copy --data restored/{node}")
    site.data = "restored"
    site.start(*site.names)
    site.follow("data folder, and then run `bloomish members replace", said)
