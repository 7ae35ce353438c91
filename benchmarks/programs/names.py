"""Two shards give each name to the first claim.  The client counts the names that it has got."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    count,
    here,
    index,
    input,
    notin,
    output,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.programs.protocols.sharding import shard_of

client, name, shard = variables("client name shard")


class Wire(Program):
    claim = channel(to=Address, client=Address, name=str)
    yours = channel(to=Address, name=str)


class Shard(Wire):
    owners = table(name=Key(str), client=Address, durable=True)

    owners(name, client) <+ Wire.claim(_, client, name) & notin(owners(name, _))
    Wire.yours(client, name) <~ Wire.claim(_, client, name) & notin(owners(name, _))


class Client(Wire):
    shards = roster("shard")
    numbered = scratch(number=Key(int), shard=Address)
    write = input(text=str)
    got = table(name=str)
    rows = output(rows=int)

    numbered(index(shard), shard) <= shards(shard)
    Wire.claim(shard, here, name) <~ write(name) & numbered(shard_of(name, 2), shard)
    got(name) <= Wire.yours(_, name)
    rows(count()) <= got(_)


cluster = Cluster(shard=Shard * 2, sender=Client)
