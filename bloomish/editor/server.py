"""Speaks the Language Server Protocol: problems, fixes, verdicts, hovers and completions."""

import asyncio
import os
import re
import shlex
import sys
from contextlib import aclosing
from dataclasses import dataclass, field, replace
from difflib import SequenceMatcher
from pathlib import Path

from lsprotocol import types as lsp
from pygls.lsp.server import LanguageServer
from pygls.uris import to_fs_path
from pygls.workspace import TextDocument

from bloomish.editor.answers import insertions_for
from bloomish.editor.check_subprocess import check_in_worker, start_fork_server
from bloomish.editor.completion import methods, missing_columns
from bloomish.editor.diagnostics_and_hovers import EditorProblem, Findings, HoverExplanation, Schema
from bloomish.editor.trusted_folders import imports_bloomish, is_trusted
from bloomish.ir.errors import BloomishError, Message
from bloomish.readers.text_decoding import read_text
from bloomish.version import __version__

CHECK_FACTOR = 10
"""How many times longer than loading a file its check may take."""
SEVERITIES = {
    "error": lsp.DiagnosticSeverity.Error,
    "warning": lsp.DiagnosticSeverity.Warning,
    "note": lsp.DiagnosticSeverity.Information,
}


@dataclass
class OpenFile:
    """A file in the editor.  The `findings` are about its `saved_lines`.

    `schema` is from the last successful load, so it outlasts an error.
    """

    uri: str
    path: Path
    saved_lines: list[str] = field(default_factory=list)
    findings: Findings = field(default_factory=Findings)
    schema: Schema = field(default_factory=dict)
    check: asyncio.Task[None] | None = None

    def cancel_check(self) -> None:
        if self.check is not None:
            self.check.cancel()

    def may_import(self, path: Path) -> bool:
        """Return whether this file imports another one, or may do so because it has not loaded."""
        is_running = self.check is not None and not self.check.done()
        is_unknown = self.findings.has_errors or (is_running and not self.findings.imported_files)
        return is_unknown or str(path) in self.findings.imported_files

    def map_saved_lines_to_buffer(self, document: TextDocument) -> dict[int, int]:
        """Return where each saved line is in the editor, unless it was changed since."""
        edited = [line.rstrip("\r\n") for line in _lines(document)]
        blocks = SequenceMatcher(None, self.saved_lines, edited).get_matching_blocks()
        return {old + step: new + step for old, new, size in blocks for step in range(size)}


class Server(LanguageServer):
    """Checks each file when it is opened or saved, and keeps the findings while it is open."""

    def __init__(self, load_seconds: float = 30) -> None:
        # pygls would apply a partial change to its own lines, which also end at a form feed.
        super().__init__("bloomish", __version__, lsp.TextDocumentSyncKind.Full)
        self.load_seconds = load_seconds
        self.files: dict[str, OpenFile] = {}

    def start_check(self, file: OpenFile) -> None:
        """Check a file in the background, in place of a check that is still running."""
        file.cancel_check()
        file.check = asyncio.create_task(self._check(file))

    async def _check(self, file: OpenFile) -> None:
        try:
            text = read_text(file.path) if file.path.is_file() else ""
            file.saved_lines = text.split("\n")
            file.findings = Findings()
            if not imports_bloomish(text):
                self._show_findings(file, Findings())
            elif not is_trusted(file.path):
                self._show_findings(file, Findings((self._untrusted_warning(file.path),)))
            else:
                await self._run(file)
        except (BloomishError, OSError) as error:
            self._show_findings(
                file, Findings((EditorProblem("warning", f"this file is not checked: {error}"),))
            )

    async def _run(self, file: OpenFile) -> None:
        limits = (self.load_seconds, self.load_seconds * CHECK_FACTOR)
        is_loaded = False
        try:
            async with aclosing(check_in_worker(file.path, *limits)) as steps:
                async for findings in steps:
                    is_loaded = True
                    self._show_findings(file, findings)
            return
        except TimeoutError:
            outcome = f"was stopped after {limits[is_loaded]:g} s"
        except EOFError, ConnectionError:
            outcome = "ended its process"
        if is_loaded:
            fix = f"run `bloomish check {shlex.quote(file.path.name)}` in a terminal"
            problem = EditorProblem("warning", Message(f"the check of this file {outcome}", fix))
        else:
            fix = 'put the code that runs the program under `if __name__ == "__main__":`'
            problem = EditorProblem("error", Message(f"loading this file {outcome}", fix))
        self._show_findings(
            file, replace(file.findings, problems=(*file.findings.problems, problem))
        )

    def _untrusted_warning(self, path: Path) -> EditorProblem:
        projects = (folder for folder in path.parents if (folder / "pyproject.toml").is_file())
        command = shlex.join(("bloomish", "lsp", "--trust", str(next(projects, path.parent))))
        message = Message(
            "this file is not checked: a check would run it, and its folder is not trusted",
            f"if you trust the code in that folder, run `{command}`, and save the file",
        )
        return EditorProblem("warning", message, code="untrusted-folder")

    def _show_findings(self, file: OpenFile, findings: Findings) -> None:
        file.findings = findings
        file.schema = findings.schema or file.schema
        document = self.workspace.get_text_document(file.uri)
        moved = file.map_saved_lines_to_buffer(document)
        diagnostics = [
            lsp.Diagnostic(
                _problem_range(document, problem, moved),
                str(problem.message),
                severity=SEVERITIES[problem.severity],
                code=problem.code or None,
                source="bloomish",
            )
            for problem in findings.problems
        ]
        self.text_document_publish_diagnostics(lsp.PublishDiagnosticsParams(file.uri, diagnostics))
        workspace = self.client_capabilities.workspace
        if workspace and workspace.inlay_hint and workspace.inlay_hint.refresh_support:
            self.workspace_inlay_hint_refresh(None)

    def explanations_by_line(self, uri: str) -> dict[int, list[HoverExplanation]]:
        """Return the explanations for each line in the editor.  A changed statement has none."""
        if uri not in self.files:
            return {}
        file = self.files[uri]
        moved = file.map_saved_lines_to_buffer(self.workspace.get_text_document(uri))
        by_line: dict[int, list[HoverExplanation]] = {}
        for explanation in file.findings.explanations:
            lines = [moved[line] for line in explanation.lines if line in moved]
            if len(lines) == len(explanation.lines):
                current = replace(explanation, lines=range(lines[0], lines[-1] + 1))
                for line in lines:
                    by_line.setdefault(line, []).append(current)
        return by_line


def _lines(document: TextDocument) -> list[str]:
    """Return the lines as the protocol and Python count them: only CR and LF end one."""
    return re.findall(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+", document.source)


def _line_end(document: TextDocument, line: int) -> lsp.Position:
    text = "".join(_lines(document)[line : line + 1]).rstrip()
    return lsp.Position(line, document.position_codec.client_num_units(text))


def _problem_range(
    document: TextDocument, problem: EditorProblem, moved: dict[int, int]
) -> lsp.Range:
    """Return the range of the first term that a problem quotes.

    If the statement does not have that term exactly once, return the range of the statement.
    """
    lines = _lines(document)
    last_line = max(len(lines) - 1, 0)
    first = min(moved.get(problem.lines.start, problem.lines.start), last_line)
    last = min(first + len(problem.lines) - 1, last_line)
    if quoted := re.search("`(.+?)`", str(problem.message).partition("\n")[0]):
        term = re.compile(rf"(?<![\w.]){re.escape(quoted[1])}(?!\w)")
        statement = enumerate(lines[first : last + 1], first)
        match [(line, found) for line, text in statement for found in term.finditer(text)]:
            case [(line, found)]:
                ends = (lines[line][:end] for end in found.span())
                units = map(document.position_codec.client_num_units, ends)
                return lsp.Range(*(lsp.Position(line, unit) for unit in units))
    text = "".join(lines[first : first + 1]).rstrip()
    return lsp.Range(lsp.Position(first, len(text) - len(text.lstrip())), _line_end(document, last))


server = Server()


@server.feature(lsp.TEXT_DOCUMENT_DID_OPEN)
def _open(params: lsp.DidOpenTextDocumentParams) -> None:
    uri = params.text_document.uri
    path = to_fs_path(uri)
    if path is not None and path.endswith(".py"):
        file = server.files.setdefault(uri, OpenFile(uri, Path(path).resolve()))
        server.start_check(file)


@server.feature(lsp.TEXT_DOCUMENT_DID_SAVE)
def _save(params: lsp.DidSaveTextDocumentParams) -> None:
    """Check the saved file, and then the open files that may import it."""
    saved = server.files.get(params.text_document.uri)
    if saved is None:
        return
    server.start_check(saved)
    for file in server.files.values():
        if file is not saved and file.may_import(saved.path):
            server.start_check(file)


@server.feature(lsp.TEXT_DOCUMENT_DID_CLOSE)
def _close(params: lsp.DidCloseTextDocumentParams) -> None:
    if file := server.files.pop(params.text_document.uri, None):
        file.cancel_check()
        server.text_document_publish_diagnostics(lsp.PublishDiagnosticsParams(file.uri, []))


@server.feature(lsp.TEXT_DOCUMENT_CODE_ACTION)
def _answers(params: lsp.CodeActionParams) -> list[lsp.CodeAction]:
    """Offer each answer to the questions at the selected lines."""
    uri = params.text_document.uri
    if uri not in server.files:
        return []
    document = server.workspace.get_text_document(uri)
    moved = server.files[uri].map_saved_lines_to_buffer(document)
    selected = range(params.range.start.line, params.range.end.line + 1)
    problems = server.files[uri].findings.problems
    asked = (one for one in problems if any(moved.get(line) in selected for line in one.lines))
    actions = []
    for fix in dict.fromkeys(fix for problem in asked for fix in problem.fixes):
        edits = []
        for line, column, text in insertions_for(document.source, fix):
            before = _lines(document)[line].encode()[:column].decode()
            at = lsp.Position(line, document.position_codec.client_num_units(before))
            edits.append(lsp.TextEdit(lsp.Range(at, at), text))
        if edits:
            edit = lsp.WorkspaceEdit({uri: edits})
            actions.append(lsp.CodeAction(fix.text, lsp.CodeActionKind.QuickFix, edit=edit))
    return actions


@server.feature(lsp.TEXT_DOCUMENT_INLAY_HINT)
def _verdicts(params: lsp.InlayHintParams) -> list[lsp.InlayHint]:
    document = server.workspace.get_text_document(params.text_document.uri)
    hints = []
    for line, explanations in sorted(server.explanations_by_line(document.uri).items()):
        ending_here = [found for found in explanations if found.verdict and found.lines[-1] == line]
        if ending_here and params.range.start.line <= line <= params.range.end.line:
            label = " / ".join(dict.fromkeys(found.verdict for found in ending_here))
            position = _line_end(document, line)
            tooltip = _explanation_markup(ending_here)
            hints.append(lsp.InlayHint(position, label, tooltip=tooltip, padding_left=True))
    return hints


@server.feature(lsp.TEXT_DOCUMENT_HOVER)
def _hover(params: lsp.HoverParams) -> lsp.Hover | None:
    """Explain the statement at the cursor, or else the output or operation that is named there."""
    document = server.workspace.get_text_document(params.text_document.uri)
    by_line = server.explanations_by_line(document.uri)
    explanations = by_line.get(params.position.line)
    if not explanations and (word := _word_at(document, params.position)):
        explanations = [found for line in by_line.values() for found in line if found.name == word]
    return lsp.Hover(_explanation_markup(explanations)) if explanations else None


def _word_at(document: TextDocument, position: lsp.Position) -> str:
    lines = _lines(document)
    at = document.position_codec.position_from_client_units(lines, position)
    words = re.finditer(r"\w+", "".join(lines[at.line : at.line + 1]))
    return next((word[0] for word in words if word.start() <= at.character <= word.end()), "")


def _explanation_markup(explanations: list[HoverExplanation]) -> lsp.MarkupContent:
    """Return explanations as a block of code, which no text of the user can end."""
    text = "\n\n".join(dict.fromkeys(explanation.text for explanation in explanations))
    fence = "```" + max(re.findall("`+", text), key=len, default="")
    return lsp.MarkupContent(lsp.MarkupKind.Markdown, f"{fence}text\n{text}\n{fence}")


@server.feature(lsp.TEXT_DOCUMENT_COMPLETION, lsp.CompletionOptions(trigger_characters=[*"(,."]))
def _complete(params: lsp.CompletionParams) -> list[lsp.CompletionItem]:
    document = server.workspace.get_text_document(params.text_document.uri)
    if "bloomish" not in document.source:
        return []
    lines = _lines(document)
    position = document.position_codec.position_from_client_units(lines, params.position)
    cursor = sum(map(len, lines[: position.line])) + position.character
    schema = server.files[document.uri].schema if document.uri in server.files else {}
    if found := methods(document.source, cursor, schema):
        return [
            lsp.CompletionItem(name, kind=lsp.CompletionItemKind.Method, detail=", ".join(columns))
            for name, columns in found.items()
        ]
    columns = missing_columns(document.source, cursor, schema)
    return [
        lsp.CompletionItem(
            f"{name}=", kind=lsp.CompletionItemKind.Field, detail=type_, sort_text=f"{place:03}"
        )
        for place, (name, type_) in enumerate(columns.items())
    ]


def serve_editor(load_seconds: float) -> None:
    """Serve one editor on standard input and output, until it leaves."""
    # Workers inherit the standard streams.  What a user's file prints must not reach the protocol.
    requests = os.fdopen(os.dup(0), "rb")
    responses = os.fdopen(os.dup(1), "wb")
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    os.dup2(sys.stderr.fileno(), 1)
    start_fork_server()
    server.load_seconds = load_seconds
    server.start_io(requests, responses)
