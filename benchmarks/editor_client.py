"""Plays an editor for `bloomish lsp`, in benchmarks and tests."""

import asyncio
import sys
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from lsprotocol import types as lsp
from pygls.lsp.client import LanguageClient


class Editor(LanguageClient):
    """Opens, changes and saves files, and collects the diagnostics of each."""

    def __init__(self) -> None:
        super().__init__("editor", "1")
        self.published: dict[str, asyncio.Queue[list[lsp.Diagnostic]]] = defaultdict(asyncio.Queue)

        @self.feature(lsp.TEXT_DOCUMENT_PUBLISH_DIAGNOSTICS)
        def collect(params: lsp.PublishDiagnosticsParams) -> None:
            self.published[params.uri].put_nowait(list(params.diagnostics))

    def open(self, path: Path) -> None:
        text = path.read_text() if path.exists() else ""
        document = lsp.TextDocumentItem(path.as_uri(), "python", 0, text)
        self.text_document_did_open(lsp.DidOpenTextDocumentParams(document))

    def change(self, path: Path, text: str) -> None:
        document = lsp.VersionedTextDocumentIdentifier(version=1, uri=path.as_uri())
        changes = [lsp.TextDocumentContentChangeWholeDocument(text)]
        self.text_document_did_change(lsp.DidChangeTextDocumentParams(document, changes))

    def save(self, path: Path, text: str) -> None:
        self.change(path, text)
        path.write_text(text)
        document = lsp.TextDocumentIdentifier(path.as_uri())
        self.text_document_did_save(lsp.DidSaveTextDocumentParams(document))

    async def diagnostics(self, path: Path) -> list[lsp.Diagnostic]:
        """Return the next diagnostics of a file.  A program that loads gets them twice."""
        return await asyncio.wait_for(self.published[path.as_uri()].get(), 100)


@asynccontextmanager
async def connected_editor(
    folder: Path, environment: dict[str, str], *options: str
) -> AsyncIterator[Editor]:
    """Start the language server in a folder, and yield an editor that speaks with it."""
    editor = Editor()
    command = (sys.executable, "-P", "-m", "bloomish", "lsp", *options)
    await editor.start_io(*command, cwd=folder, env=environment)
    try:
        await editor.initialize_async(
            lsp.InitializeParams(lsp.ClientCapabilities(), root_uri=folder.as_uri())
        )
        editor.initialized(lsp.InitializedParams())
        yield editor
    finally:
        await editor.shutdown_async(None)
        editor.exit(None)
        await editor.stop()
