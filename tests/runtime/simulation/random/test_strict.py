"""`bloomish sim --strict` and `--story`."""

import json

from bloomish.cli.main import run

PROGRAM = """from bloomish import Key, Program, input, invariant, table, variables
n, text = variables("n text")
class Notes(Program):
    put = input(n=int, text=str)
    notes = table(n=Key(int), text=str)
    secret = invariant(n=int)
    notes(n, text) <= put(n, text)
    secret(n) <= notes(n, text) & (n * n == 49_000_000)
"""


def test_a_rejected_row_fails_only_a_strict_run(tmp_path, capsys):
    (file := tmp_path / "strict_notes.py").write_text(PROGRAM)
    words = ["sim", "--no-coordinate", str(file), "--seeds", "3", "--rows", "8", "--faults", "none"]
    assert run(words) == 0
    assert run([*words, "--strict"]) == 1
    assert "rejected a row of notes-0" in capsys.readouterr().out


def test_the_failure_of_a_story_is_replayed(tmp_path, capsys):
    (file := tmp_path / "told_notes.py").write_text(PROGRAM)
    (story := tmp_path / "late.txt").write_text('7.5 notes-0 put(7000, "x")\n')
    assert (
        run(["sim", "--no-coordinate", str(file), "--story", str(story), "--format", "json"]) == 1
    )
    report = json.loads(capsys.readouterr().out)
    assert report["seed"] == 0 and "secret(7000)" in report["violations"][0]
    assert f"--story {story}" in report["replay"]


def test_each_story_of_a_folder_must_go_as_told(tmp_path, capsys):
    (file := tmp_path / "folder_notes.py").write_text(PROGRAM)
    (folder := tmp_path / "stories").mkdir()
    words = ["sim", "--no-coordinate", str(file), "--seeds", "1", "--story", str(folder)]
    assert run(words) == 2
    assert "has no story" in capsys.readouterr().err
    (folder / "story.txt").write_text('0.1 notes-0 put(1, "x")\nend notes-0 shows notes(1, "x")\n')
    (folder / "twice.txt").write_text('0.1 notes-0 put(1, "x")\n0.2 notes-0 put(1, "y")\n')
    assert run(words) == 0
    assert run([*words, "--strict"]) == 1
    assert "twice.txt: notes-0 rejected a row" in capsys.readouterr().out
    (folder / "wrong.txt").write_text('0.1 notes-0 put(1, "x")\nend notes-0 shows notes(2, _)\n')
    assert run(words) == 1
    assert "wrong.txt:2: in the end, notes-0 should show notes(2, _)" in capsys.readouterr().out
