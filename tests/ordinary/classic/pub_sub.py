"""Each topic has one broker.  All subscribers must see its messages once, and in one order.

Expected (model-labelled): a queue at each broker and at each client; no log.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, here, index, input, notin
from bloomish import roster, scratch, size, table, variables

n, reader, text, to, topic = variables("n reader text to topic")


class Wire(Program):
    listen = channel(to=Address, reader=Address, topic=str)
    ignore = channel(to=Address, reader=Address, topic=str)
    send = channel(to=Address, topic=str, text=str)
    pass_on = channel(to=Address, topic=str, text=str)


class Broker(Wire):
    readers = table(topic=str, reader=Address, durable=True)

    readers(topic, reader) <+ Wire.listen(_, reader, topic)
    readers(topic, reader) <- Wire.ignore(_, reader, topic)
    Wire.pass_on(reader, topic, text) <~ Wire.send(_, topic, text) & readers(topic, reader)


class Client(Wire):
    brokers = roster("broker")
    ranked = scratch(place=Key(int), node=Address)
    subscribe, unsubscribe = input(topic=str), input(topic=str)
    publish = input(topic=str, text=str)
    length = table(topic=Key(str), n=int, durable=True)
    inbox = table(topic=Key(str), position=Key(int), text=str, durable=True)
    assume("varies", length, inbox)
    assume("apart", subscribe, Wire.listen)

    ranked(index(to), to) <= brokers(to)
    Wire.listen(to, here, topic) <~ subscribe(topic) & ranked(size(topic) % 3, to)
    Wire.ignore(to, here, topic) <~ unsubscribe(topic) & ranked(size(topic) % 3, to)
    Wire.send(to, topic, text) <~ publish(topic, text) & ranked(size(topic) % 3, to)
    length(topic, 0) <+ subscribe(topic) & notin(length(topic, _))
    length(topic, n + 1) <+- Wire.pass_on(_, topic, _) & length(topic, n)
    inbox(topic, n, text) <+ Wire.pass_on(_, topic, text) & length(topic, n)


cluster = Cluster(broker=Broker * 3, client=Client * 3)
ORDERS = {"broker": "queue", "client": "queue"}
VICTIMS = ("broker-0", "client-2", "broker-1", "broker-2")
TOPICS = ("art", "news", "sport")


def play(run):
    for client in range(3):
        for name in TOPICS:
            run.insert(f"client-{client}", "subscribe", (name,))
    run.quiet()
    for number in range(12):
        for client in range(2):
            run.insert(f"client-{client}", "publish", (TOPICS[number % 3], f"{client} {number:02}"))
        run.go(0.05)
    run.quiet()
    inbox = sorted(run.rows("client-0", "inbox"))
    assert len(inbox) == len({row[2] for row in inbox}) == 24
    assert inbox == sorted(run.rows("client-1", "inbox")) == sorted(run.rows("client-2", "inbox"))
    for name in TOPICS:
        for client in "01":
            own = [row[2] for row in inbox if row[0] == name and row[2].startswith(client)]
            assert own == sorted(own)
