"""The row that answers a question to a program."""

from collections.abc import Mapping
from typing import Any

from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.evaluate.evaluator import Row


class Answer(tuple[Any, ...]):
    """A row that answers a question.  Its columns are attributes, too."""

    collection: str = ""
    """The output that has the row."""
    columns: tuple[str, ...] = ()

    def __getattr__(self, name: str) -> Any:
        if name in self.columns:
            return self[self.columns.index(name)]
        raise AttributeError(f"{self.collection} has no column {name!r}, only {self.columns}")


def answer_from_row(collections: Mapping[str, CollectionInfo], output: str, row: Row) -> Answer:
    """Convert a row of `output`, as the node has sent it, to an `Answer`."""
    answering = collections[output]
    answer = Answer(answering.convert_received_rows([row])[0][1:])
    answer.collection = output
    answer.columns = answering.names[1:]
    return answer
