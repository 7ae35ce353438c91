"""A story becomes a scene that a page can draw, and a visitor can replay it."""

from pathlib import Path

import pytest

from bloomish.cli.book.system_discovery import cluster_of, find_system
from bloomish.cli.main import run
from website.playing.scene import play_text, scene

WORDS = """
0.3  speaker-0  speak("Hello ")
0.8  speaker-1  speak("World!")
"""
LATE = "0.1-1.2  oneway  speaker-0>room-1"


@pytest.mark.parametrize(("fault", "differ"), [("", []), (LATE, ["text"])])
def test_only_the_text_depends_on_the_order(fault: str, differ: list[str]) -> None:
    played = scene(play_text(fault + WORDS, cluster_of(find_system("hello_world").target())))
    room = next(node for node in played["nodes"] if node["name"] == "room-1")
    said = [one for one in room["heard"] if one["rows"][0].startswith("Talk.say(")]
    heard = [one["sender"] for one in said if not one["lost"]]
    assert heard == (["speaker-1", "speaker-0"] if fault else ["speaker-0", "speaker-1"])
    lost = [one["rows"] for one in said if one["lost"]]
    assert lost == [['Talk.say(word="Hello ")']] * bool(fault)
    assert room["columns"]["text"] == ["one", "text"]
    assert room["holds"]["text"] == [["1", '"World!Hello "' if fault else '"Hello World!"']]
    assert played["differ"] == differ and not played["failures"]


def test_a_failure_names_the_line_that_wants_something_else() -> None:
    story = f'{WORDS}end  room-1  shows text(1, "Bye")'
    played = play_text(story, cluster_of(find_system("hello_world").target()))
    (failure,) = scene(played)["failures"]
    assert failure["collection"] == "text" and failure["line"] == 4


def test_a_rejected_row_is_named_before_what_it_spoils() -> None:
    story = """
    0.1  master-0   line(1, "to be")
    0.2  master-0   line(1, "or not")
    end  reducer-0  shows total("not", 1)
    """
    played = play_text(story, cluster_of(find_system("map_reduce").target()))
    cause, effect = scene(played)["failures"]
    assert cause["text"].startswith("master-0 rejected line(1, 'or not')")
    assert "key conflict" in cause["text"] and effect["collection"] == "total"


def test_readers_play_a_story_of_their_own(tmp_path: Path) -> None:
    story = tmp_path / "mine.txt"
    story.write_text(f'{LATE}{WORDS}end  room-1  shows text(1, "World!Hello ")\n')
    assert run(["book", "hello_world", "--story", str(story)]) == 0
    story.write_text(f'{WORDS}end  room-1  shows text(1, "World!Hello ")\n')
    assert run(["book", "hello_world", "--story", str(story)]) == 1


@pytest.mark.slow
def test_a_violated_invariant_shows_its_rows() -> None:
    """Raft with one rule changed, in the schedule of the paper's figure 8."""
    system = find_system("raft")
    story = system.story_files[0].read_text()
    played = scene(play_text(story, cluster_of(system.target("broken"))))
    auditor = next(node for node in played["nodes"] if node["name"] == "auditor-0")
    assert auditor["holds"]["leader_completeness"] and not auditor["holds"]["election_safety"]
