"""Boards send their moves through a hall relay to two broadcasters, which append them to the score.

Expected (model-labelled): FIFO channels from board to relay to broadcaster, with a queue at the
relay and at each broadcaster. No log: each game has one board, which orders its moves.
The queue at the relay turned out to be needless, because the relay has no state.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, here, input, notin, output
from bloomish import assume, roster, table, variables

board, move, node, text = variables("board move node text")


class Wire(Program):
    played = channel(to=Address, board=Address, move=str)
    relayed = channel(to=Address, board=Address, move=str)


class Board(Wire):
    relays = roster("relay")
    sensed = input(move=str)

    Wire.played(node, here, move) <~ sensed(move) & relays(node)


class Relay(Wire):
    broadcasters = roster("broadcaster")

    Wire.relayed(node, board, move) <~ Wire.played(_, board, move) & broadcasters(node)


class Broadcaster(Wire):
    games = table(board=Key(Address), moves=str, durable=True)
    shown = output(board=Address, moves=str)
    assume("varies", games)

    games(board, move) <+ Wire.relayed(_, board, move) & notin(games(board, _))
    games(board, text + " " + move) <+- Wire.relayed(_, board, move) & games(board, text)
    shown <= games


cluster = Cluster(board=Board * 2, relay=Relay, broadcaster=Broadcaster * 2)
ORDERS = {"broadcaster": "queue"}


def play(run):
    games = {"board-0": "e4 e5 Nf3 Nc6", "board-1": "d4 d5 c4 e6"}
    for step in range(4):
        for name, moves in games.items():
            run.insert(name, "sensed", (moves.split()[step],))
        run.go(0.02)
    run.quiet()
    for i in range(2):
        assert dict(run.rows(f"broadcaster-{i}", "games")) == games
