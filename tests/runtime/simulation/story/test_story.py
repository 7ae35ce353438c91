"""Stories are read as they are written, and played as they are told."""

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.story.play import play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster

CLUSTER = load_cluster("bloomish.programs.register")


def failures(text: str) -> list[str]:
    """Return the collections of what does not go as a story of the register tells."""
    return [
        one.collection for one in play(parse_story(text, "story.txt", CLUSTER), CLUSTER).failures
    ]


def test_a_story_inserts_rows_and_looks_at_nodes() -> None:
    text = """
    # Write "one", then "two".
    0.1  client-0   put(1, "x", "one")
    0.5  client-1   put(2, "x", "two # three")   # both clients know the register
    1.0  replica-*  shows register("x", _)
    end  replica-*  shows register("x", "two # three")
    end  client-0   shows no done(2)
    """
    assert failures(text) == []
    assert parse_story(text, "story.txt", CLUSTER).title == 'Write "one", then "two".'
    assert failures(text.replace("shows no done(2)", "shows no done(1)")) == ["done"]
    assert failures(text.replace("# three", "# four", 1)) == ["register"] * 3


def test_faults_happen_at_their_time() -> None:
    text = """
    0.1      client-0   put(1, "x", "one")
    0.5-2.0  partition  client-1|replica-0,replica-1,replica-2
    1.0      client-1   put(2, "x", "two")
    1.5      crash      replica-2
    end      replica-*  shows register("x", "one")
    """
    assert failures(text) == []
    assert failures(text.replace("0.5-2.0", "0.5-0.6")) == ["register"] * 2  # two of them run


@pytest.mark.slow
def test_a_broken_invariant_fails_unless_the_story_tells_of_it() -> None:
    text = """
    0.1-0.5  partition  client-0|replica-0
    0.2      client-1   put(1, "x", "one")
    0.4      client-0   put(2, "x", "two")
    1.0      client-0   get(3, "x")
    """
    assert failures(text) == ["torn"]
    assert failures(text + 'end client-0 shows torn(3, "one", "two")') == []
    random = "random network 50 seeds\n0.2 client-* put(1, 'x', 'one')\n1 client-0 get(3, 'x')"
    assert failures(random) == []


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("client-0 put(1, 'x', 'one')", "does not begin with a time"),
        ("0.1 client-7 put(1, 'x', 'one')", "no node client-7\n  help: the nodes are replica-0"),
        ("0.1 client-0 puts(1, 'x', 'one')", "no input puts\n  help: its inputs are put, get"),
        ("0.1 client-0 put(1, 'one')", "3 columns, not 2\n  help: write put(number, name, value)"),
        ("0.1 client-0 put('x', 'x', 'one')", "put, column number"),
        ("0.1 client-0 put(_, 'x', 'one')", "`_` cannot be inserted"),
        ("0.1 client-0 put(1, x, 'one')", "with texts in quotes"),
        ("end client-0 put(1, 'x', 'one')", "rows cannot be inserted at the end"),
        ("0.1-0.2 client-0 shows done(1)", "only faults last"),
        ("0.1 client-0 says done(1)", "neither a fault nor what a node does"),
        ("0.1 crash client-7", "there is no node client-7"),
    ],
)
def test_a_mistake_is_named_with_its_line(line: str, message: str) -> None:
    with pytest.raises(BloomishError) as error:
        parse_story(f"# A title.\n{line}", "story.txt", CLUSTER)
    assert str(error.value).startswith("story.txt:2: ") and message in str(error.value)
