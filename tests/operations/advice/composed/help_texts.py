"""Reads what the product prints, as a person would: what is wrong, and which ways lead out."""

import re
from typing import NamedTuple

MESSAGE = re.compile(r"^(\S.*(?:\n  (?!help: ).*)*)\n  help: (.*)", re.MULTILINE)
SENTENCE = re.compile(r"(?:`[^`]*`|[^.`]|\.(?! ))+")
CONDITION = re.compile(
    r"(?:but |then, )?((?:if|for|to|while) [^,:`]*(?:, (?:and (?:it|most)|but) [^,]*)*)[,:] ", re.I
)
ALTERNATIVE = re.compile(r"(otherwise|or),? ", re.I)


class Way(NamedTuple):
    conditions: tuple[str, ...]
    text: str
    is_choice: bool = False
    """Whether it is as good as the way before it."""


class Message(NamedTuple):
    what: str
    help: str

    @property
    def ways(self):
        """Return the alternatives.  A sentence without a condition continues the last one."""
        ways = []
        for sentence in map(str.strip, SENTENCE.findall(self.help)):
            alternative = ALTERNATIVE.match(sentence)
            sentence = sentence[alternative.end() :] if alternative else sentence
            condition = CONDITION.match(sentence)
            text = sentence[condition.end() :] if condition else sentence
            if ways and condition and condition[1].startswith("To keep"):
                ways.append(Way(ways[-1].conditions, text, is_choice=True))
            elif condition:
                ways.append(Way(tuple(condition[1].split(", ")), text))
            elif alternative or not ways:
                ways.append(Way((), text))
            else:
                ways[-1] = ways[-1]._replace(text=f"{ways[-1].text}. {text}")
        return ways


def messages_in(said):
    return [Message(*found) for found in MESSAGE.findall(said)]
