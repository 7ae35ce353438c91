"""A station counts the changes of each train's platform, and tells the boards that follow a train.

Expected (model-labelled): a queue at the station. A standing rule sends the join of two tables. The
boards keep all versions, and show the newest, so they need nothing.
"""

from bloomish import assume
from bloomish import (
    Address, Cluster, Key, Program, _, argmax, channel, here, input, notin, output, roster, table,
    variables,
)

board, platform, station, train, version = variables("board platform station train version")


class Wire(Program):
    follow = channel(to=Address, board=Address, train=str)
    news = channel(to=Address, train=str, version=int, platform=int)


class Station(Wire):
    move = input(train=str, platform=int)
    platforms = table(train=Key(str), version=int, platform=int, durable=True)
    followers = table(board=Address, train=str, durable=True)

    platforms(train, 1, platform) <+ move(train, platform) & notin(platforms(train, _, _))
    platforms(train, version + 1, platform) <+- move(train, platform) & platforms(train, version, _)
    followers(board, train) <= Wire.follow(_, board, train)
    Wire.news(board, train, version, platform) <~ (
        followers(board, train) & platforms(train, version, platform)
    )
    assume("lossy", Wire.news)


class Board(Wire):
    stations = roster("station")
    choose = input(train=str)
    heard = table(train=str, version=int, platform=int)
    shown = output(train=Key(str), platform=int)

    Wire.follow(station, here, train) <~ choose(train) & stations(station)
    heard(train, version, platform) <= Wire.news(_, train, version, platform)
    shown(train, argmax(platform, by=version)) <= heard(train, version, platform)


cluster = Cluster(station=Station, board=Board * 2)
ORDERS = {"station": "queue"}


def play(run):
    run.insert("board-0", "choose", ("night",))
    for platform in (4, 9, 2):
        run.insert("station-0", "move", ("night", platform), ("local", platform + 1))
        run.go(0.2)
    run.insert("board-1", "choose", ("night",), ("local",))
    run.quiet()
    assert run.rows("board-0", "shown") == [("night", 2)]
    assert sorted(run.rows("board-1", "shown")) == [("local", 3), ("night", 2)]
