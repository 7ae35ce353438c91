"""A temporary PostgreSQL with one synchronous standby.  All transactions are serializable."""

import asyncio
import os
import shutil
import signal
import subprocess
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.embedded import free_ports

SETTINGS = {
    "listen_addresses": "127.0.0.1",
    "unix_socket_directories": "",
    "default_transaction_isolation": "serializable",
    "synchronous_standby_names": "*",
    "synchronous_commit": "on",
    "fsync": "on",
    "shared_buffers": "512MB",
    "max_wal_size": "4GB",
    # A scan of a small table, or a promoted lock, would conflict with all who write that table.
    "enable_seqscan": "off",
    "max_pred_locks_per_transaction": "1024",
    "max_pred_locks_per_page": "64",
    "jit": "off",
    "log_min_messages": "fatal",
}
TIMEOUT = 60.0


def programs() -> Path:
    """Return the folder with the programs of the server.  Debian has none of them on the path."""
    on_path = shutil.which("initdb")
    found = [Path(on_path)] if on_path else sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not found:
        raise FileNotFoundError("PostgreSQL is not installed\n  help: apt-get install postgresql")
    return found[-1].resolve().parent


@asynccontextmanager
async def replicated(connections: int) -> AsyncIterator[list[Any]]:
    """Run a primary and its standby, and yield so many connections of asyncpg to the primary."""
    async with servers(connections) as (_, opened):
        yield opened


@asynccontextmanager
async def servers(
    connections: int, standby: bool = True
) -> AsyncIterator[tuple[dict[str, str], list[Any]]]:
    """Do the same, and also yield the variables with which another process finds the primary."""
    import asyncpg

    tools, (port, standby_port), password = programs(), free_ports(2), token_hex(16)
    # PostgreSQL refuses to run as root.
    user: dict[str, Any] = {"user": "nobody", "extra_groups": []} if os.geteuid() == 0 else {}
    login = {"host": "127.0.0.1", "port": port, "user": "postgres", "password": password}
    environment = {f"PG{name.upper()}": str(value) for name, value in login.items()}

    async def connected() -> Any:
        async with asyncio.timeout(TIMEOUT):
            while True:
                with suppress(OSError, asyncpg.CannotConnectNowError):
                    return await asyncpg.connect(**login, ssl=False)
                await asyncio.sleep(0.1)

    with ExitStack() as stack:
        folder = stack.enter_context(TemporaryDirectory())
        if user:
            shutil.chown(folder, "nobody")
        options = {"cwd": folder, "env": environment, "stdout": subprocess.DEVNULL, **user}

        def serve(name: str, port: int) -> None:
            own = {"port": port} | ({} if standby else {"synchronous_standby_names": ""})
            settings = [f"--{key}={value}" for key, value in (SETTINGS | own).items()]
            command = [tools / "postgres", "-D", name, *settings]
            quiet = {"stderr": subprocess.DEVNULL, "start_new_session": True}
            server = stack.enter_context(subprocess.Popen(command, **options, **quiet))
            stack.callback(server.send_signal, signal.SIGQUIT)

        Path(folder, "password").write_text(password)
        Path(folder, "password").chmod(0o644)
        first = "-D primary -U postgres --no-sync --auth scram-sha-256 --pwfile password"
        subprocess.run([tools / "initdb", *first.split()], check=True, **options)
        serve("primary", port)
        opened = [await connected() for _ in range(connections)]
        for one in opened:
            stack.callback(one.terminate)
        if standby:
            copy = "-D standby --write-recovery-conf --checkpoint fast"
            subprocess.run([tools / "pg_basebackup", *copy.split()], check=True, **options)
            serve("standby", standby_port)
            state = "SELECT sync_state FROM pg_stat_replication"
            async with asyncio.timeout(TIMEOUT):
                while await opened[0].fetchval(state) != "sync":
                    await asyncio.sleep(0.1)
        yield environment, opened
