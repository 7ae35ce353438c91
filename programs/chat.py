"""A chat over one server, like the first program of the Bloom tutorial.

A client asks to join until it is welcomed. The server sends each line to everybody who is present.
A client that joins late has missed the earlier lines. What it shows is correct but incomplete:
`bloomish check` calls this verdict `snapshot`.

Source: Alvaro, Conway, Hellerstein, Marczak, "Consistency Analysis in Bloom: a CALM and Collected
Approach" (CIDR 2011), and the tutorial of Bud, its implementation in Ruby.
"""

from bloomish import (
    Address, Cluster, Program, _, assume, channel, here, input, notin, output, roster, table,
    variables,
)

member, server, speaker, text = variables("member server speaker text")


class Chat(Program):
    """The messages between clients and the server."""

    join = channel(server=Address, member=Address)
    welcome = channel(member=Address, server=Address)
    say = channel(server=Address, speaker=Address, text=str)
    hear = channel(member=Address, speaker=Address, text=str)
    assume("lossy", join, welcome)      # a client asks until it is welcomed


class Server(Chat):
    """Knows who is present, and sends every line to them."""

    present = table(member=Address)

    present(member) <= Chat.join(_, member)
    Chat.welcome(member, here) <~ Chat.join(_, member)
    Chat.hear(member, speaker, text) <~ Chat.say(_, speaker, text) & present(member)


class Client(Chat):
    """Sends the lines that its user types, and shows the lines that it receives."""

    servers = roster("server")
    joined = table(server=Address)
    line = input(text=str)
    screen = output(speaker=Address, text=str)

    Chat.join(server, here) <~ servers(server) & notin(joined(server))
    joined(server) <= Chat.welcome(_, server)
    Chat.say(server, here, text) <~ line(text) & servers(server)
    screen(speaker, text) <= Chat.hear(_, speaker, text)


cluster = Cluster(server=Server, client=Client * 2)
