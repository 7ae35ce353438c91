"""Two speakers, and three rooms that keep what they hear in four ways.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 5.
"""

from bloomish import (
    Address, Any, Cluster, Key, Max, Program, SetUnion, _, channel, collect, converged, field,
    function, input, roster, scratch, table, use, variables,
)
from bloomish.programs.log.ordering import Outbox, Sequenced

before, command, room, word, words = variables("before command room word words")


class Talk(Program):
    say = channel(to=Address, word=str, durable=True)


class Speaker(Talk):
    order = use(Outbox, replica="room")
    rooms = roster("room")
    speak = input(word=str)

    Talk.say(room, word) <~ speak(word) & rooms(room)
    order.submit((word,)) <= speak(word)            # the same word, for the log


@function
def joined(words: Any) -> str:
    return "".join(words)


class Room(Talk):
    heard = scratch(words=Any)                      # all words that arrive together
    text = table(one=Key(int), text=str, durable=True)
    heard(collect(word)) <= Talk.say(_, word)
    text <= [(1, "")]
    text(1, before + joined(words)) <+- heard(words) & text(1, before)

    known = table(words=SetUnion(str), durable=True)
    known({word}) <= Talk.say(_, word)

    last = table(word=Max(str), durable=True)  # the last one in a dictionary
    last(word) <= Talk.say(_, word)

    order = use(Sequenced, replica="room")          # one room numbers the words for all
    log = table(one=Key(int), text=str, durable=True)
    log <= [(1, "")]
    log(1, before + field(command, 0, str)) <+- order.deliver(_, command) & log(1, before)

    converged(known, last, log)                     # the claim; it does not hold for `text`


cluster = Cluster(speaker=Speaker * 2, room=Room * 3).as_written()
