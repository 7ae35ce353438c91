"""A service whose function gives a wrong result in the thread of one replica."""

from threading import get_ident

from bloomish import Cluster, Key, Service, function, operation, query, table, variables
from tests.operations import troubles

number, word = variables("number word")


@function
def worth(word: str) -> int:
    is_wrong = troubles.SLIPS.setdefault(word, get_ident()) == get_ident()
    return 2 if is_wrong and word == "slip" else 1


class Worths(Service):
    worths = table(word=Key(str), number=int)
    put = operation(word=str, ordered=True)
    read = query(word=str).returns(number=int)

    worths(word, worth(word)) <+- put(word)  # fmt: skip
    read.answer(number) <= read(word) & worths(word, number)  # fmt: skip


cluster = Cluster(replica=Worths * 3)
