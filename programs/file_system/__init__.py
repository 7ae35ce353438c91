"""A small distributed file system, with three name nodes and four data nodes.

Names, leases, quotas and the list of each file's chunks are copies, so the plan gives them
one log.  What a name node has heard from the data nodes is soft state, and stays beside that log.
Clients ask a gateway about names, and exchange bytes with the data nodes: see `client.py`.

Sources: Shvachko et al., "The Hadoop Distributed File System" (MSST 2010); Alvaro et al., "BOOM
Analytics" (EuroSys 2010).
"""

import hashlib

from bloomish import (
    Address, Cluster, Key, Max, Program, _, argmin, assume, channel, collect, count, each, function,
    here, index, input, invariant, min_, not_, notin, now, one_of, or_zero, output, periodic,
    roster, scratch, table, variables,
)

at, child, chunk, chunks, data, gateway, holder, inode_id, is_dir, k, most, n, name = variables(
    "at child chunk chunks data gateway holder inode_id is_dir k most n name"
)
node, parent, path, place, request, rest, seen, source, target, top, until, word = variables(
    "node parent path place request rest seen source target top until word"
)

LEASE_SECONDS = 20.0
DEAD_SECONDS = 8.0
COPIES = 2


@function
def spread(chunk: str, node: Address) -> str:
    """Return the rank of a node among those that could store a chunk."""
    return hashlib.sha256(f"{chunk} {node}".encode()).hexdigest()


@function
def dirname(path: str) -> str:
    return path.rpartition("/")[0] or "/"


@function
def basename(path: str) -> str:
    return path.rpartition("/")[2]


@function
def below(path: str, name: str) -> str:
    return path.rstrip("/") + "/" + name


class Wire(Program):
    """The requests to the name nodes, their replies, and the messages of the data nodes."""

    make = channel(to=Address, gateway=Address, request=str, path=str, is_dir=bool)
    move = channel(to=Address, gateway=Address, request=str, path=str, target=str)
    remove = channel(to=Address, gateway=Address, request=str, path=str)
    browse = channel(to=Address, gateway=Address, request=str, path=str)
    restrict = channel(to=Address, gateway=Address, request=str, path=str, most=int)
    acquire = channel(to=Address, gateway=Address, request=str, path=str, holder=str)
    release = channel(to=Address, gateway=Address, request=str, path=str, holder=str)
    allocate = channel(to=Address, gateway=Address, request=str, path=str, holder=str)
    publish = channel(
        to=Address, gateway=Address, request=str, path=str, holder=str, chunks=list[str]
    )
    locate = channel(to=Address, gateway=Address, request=str, path=str)

    reply = channel(to=Address, request=str, word=str)
    entries = channel(to=Address, request=str, names=list[str])
    targets = channel(to=Address, request=str, chunk=str, nodes=list[Address])
    places = channel(to=Address, request=str, chunks=list[str], copies=list[tuple[str, Address]])

    heartbeat = channel(to=Address, node=Address, at=float)
    report = channel(to=Address, node=Address, at=float, chunks=list[str])
    received = channel(to=Address, node=Address, at=float, chunk=str)
    replicate = channel(to=Address, chunk=str, target=Address)
    transfer = channel(to=Address, chunk=str, data=bytes)
    discard = channel(to=Address, chunk=str)
    # The next report makes up for a lost or late row, and so does the next repair.
    assume("lossy", heartbeat, report, received, replicate, transfer, discard)
    assume("unordered", report, received)
    assume("unordered", replicate, transfer, discard)


class Gateway(Wire):
    """Sends each request of a client to all name nodes, and shows the reply."""

    masters = roster("name")
    mkdir = input(request=str, path=str)
    create = input(request=str, path=str)
    rename = input(request=str, path=str, target=str)
    delete = input(request=str, path=str)
    ls = input(request=str, path=str)
    set_quota = input(request=str, path=str, most=int)
    lock = input(request=str, path=str, holder=str)
    unlock = input(request=str, path=str, holder=str)
    add_chunk = input(request=str, path=str, holder=str)
    commit = input(request=str, path=str, holder=str, chunks=list[str])
    find = input(request=str, path=str)
    answer = output(request=str, word=str)
    listing = output(request=str, names=list[str])
    write_to = output(request=str, chunk=str, nodes=list[Address])
    read_from = output(request=str, chunks=list[str], copies=list[tuple[str, Address]])

    to_all = masters(node)
    Wire.make(node, here, request, path, True) <~ mkdir(request, path) & to_all
    Wire.make(node, here, request, path, False) <~ create(request, path) & to_all
    Wire.move(node, here, request, path, target) <~ rename(request, path, target) & to_all
    Wire.remove(node, here, request, path) <~ delete(request, path) & to_all
    Wire.browse(node, here, request, path) <~ ls(request, path) & to_all
    Wire.restrict(node, here, request, path, most) <~ set_quota(request, path, most) & to_all
    Wire.acquire(node, here, request, path, holder) <~ lock(request, path, holder) & to_all
    Wire.release(node, here, request, path, holder) <~ unlock(request, path, holder) & to_all
    Wire.allocate(node, here, request, path, holder) <~ add_chunk(request, path, holder) & to_all
    Wire.publish(node, here, request, path, holder, chunks) <~ (
        commit(request, path, holder, chunks) & to_all
    )
    Wire.locate(node, here, request, path) <~ find(request, path) & to_all

    answer(request, word) <= Wire.reply(_, request, word)
    listing(request, name) <= Wire.entries(_, request, name)
    write_to(request, chunk, rest) <= Wire.targets(_, request, chunk, rest)
    read_from(request, chunks, rest) <= Wire.places(_, request, chunks, rest)


class NameNode(Wire):
    """Knows the tree of names, and where the chunks of each file are."""

    inode = table(id=Key(str), parent=str, name=str, is_dir=bool, durable=True)
    quota = table(top=Key(str), most=int, durable=True)     # the most inodes in a tree
    lease = table(id=Key(str), holder=str, until=float, durable=True)
    owner = table(chunk=Key(str), id=str, durable=True)
    content = table(id=Key(str), chunks=list[str], durable=True)
    assume("copies", inode, quota, lease, owner, content)

    heard = table(node=Key(Address), seen=Max(float))
    counted = table(node=Key(Address), seen=Max(float))
    sighted = table(chunk=Key(str), node=Key(Address), at=Max(float))
    assume("varies", heard, counted, sighted)

    # --- the tree. The id of an inode is that of the request which has made it

    full_path = scratch(path=str, id=str, is_dir=bool)
    within = scratch(top=str, id=str)
    doomed = scratch(id=str)

    inode <= [("root", "", "", True)]
    full_path("/", "root", True) <= inode("root", _, _, _)
    full_path(below(path, name), inode_id, is_dir) <= (
        full_path(path, parent, True) & inode(inode_id, parent, name, is_dir) & (inode_id != "root")
    )
    within(inode_id, inode_id) <= inode(inode_id, _, _, _)
    within(top, child) <= within(top, parent) & inode(child, parent, _, _)

    making = Wire.make(_, gateway, request, path, is_dir)
    Wire.make.refuse("bad name") <= making & (basename(path) == "")
    Wire.make.refuse("exists") <= making & full_path(path, _, _)
    Wire.make.refuse("no directory") <= making & notin(full_path(dirname(path), _, True))
    inode(request, parent, basename(path), is_dir) <+ (
        making & full_path(dirname(path), parent, True)
    )
    Wire.reply(gateway, request, "ok") <~ making
    Wire.reply(gateway, request, word) <~ Wire.make.refused(_, gateway, request, _, _, word)

    moving = Wire.move(_, gateway, request, path, target)
    moved = moving & full_path(path, inode_id, is_dir) & full_path(dirname(target), parent, True)
    Wire.move.refuse("not found") <= moving & notin(full_path(path, _, _))
    Wire.move.refuse("exists") <= moving & full_path(target, _, _)
    Wire.move.refuse("no directory") <= moving & notin(full_path(dirname(target), _, True))
    Wire.move.refuse("into itself") <= moved & within(inode_id, parent)
    inode(inode_id, parent, basename(target), is_dir) <+- moved
    Wire.reply(gateway, request, "ok") <~ moving
    Wire.reply(gateway, request, word) <~ Wire.move.refused(_, gateway, request, _, _, word)

    removing = Wire.remove(_, gateway, request, path)
    Wire.remove.refuse("not found") <= removing & notin(full_path(path, _, _))
    Wire.remove.refuse("root") <= removing & (path == "/")
    doomed(inode_id) <= removing & full_path(path, top, _) & within(top, inode_id)
    inode(inode_id) <- doomed(inode_id)
    Wire.reply(gateway, request, "ok") <~ removing
    Wire.reply(gateway, request, word) <~ Wire.remove.refused(_, gateway, request, _, word)

    browsing = Wire.browse(_, gateway, request, path)
    Wire.reply(gateway, request, "not found") <~ browsing & notin(full_path(path, _, True))
    Wire.entries(gateway, request, collect(name)) <~ (
        browsing & full_path(path, parent, True) & or_zero(inode(_, parent, name, _))
    )

    # --- quotas

    used = scratch(top=Key(str), n=int)

    used(top, count()) <= within(top, _)
    restricting = Wire.restrict(_, gateway, request, path, most)
    Wire.restrict.refuse("not found") <= restricting & notin(full_path(path, _, True))
    Wire.restrict.refuse("over quota") <= (
        restricting & full_path(path, top, _) & used(top, n) & (n > most)
    )
    quota(top, most) <+- restricting & full_path(path, top, _)
    quota(top) <- doomed(top)
    Wire.reply(gateway, request, "ok") <~ restricting
    Wire.reply(gateway, request, word) <~ Wire.restrict.refused(_, gateway, request, _, _, word)

    limited = within(top, parent) & quota(top, most) & used(top, n)
    Wire.make.refuse("over quota") <= (
        making & full_path(dirname(path), parent, _) & limited & (n >= most)
    )
    Wire.move.refuse("over quota") <= (
        moved & used(inode_id, k) & limited & notin(within(top, inode_id)) & (n + k > most)
    )

    # --- leases. A file has one writer, who renews its lease by asking again

    sweep = periodic(2.0)
    holds = scratch(path=str, holder=str, id=str)

    holds(path, holder, inode_id) <= lease(inode_id, holder, _) & full_path(path, inode_id, _)
    acquiring = Wire.acquire(_, gateway, request, path, holder)
    Wire.acquire.refuse("not found") <= acquiring & notin(full_path(path, _, False))
    Wire.acquire.refuse("busy") <= acquiring & holds(path, name, _) & (name != holder)
    lease(inode_id, holder, now() + LEASE_SECONDS) <+- acquiring & full_path(path, inode_id, _)
    Wire.reply(gateway, request, "ok") <~ acquiring
    Wire.reply(gateway, request, word) <~ Wire.acquire.refused(_, gateway, request, _, _, word)

    releasing = Wire.release(_, gateway, request, path, holder)
    Wire.release.refuse("no lease") <= releasing & notin(holds(path, holder, _))
    lease(inode_id) <- releasing & holds(path, holder, inode_id)
    Wire.reply(gateway, request, "ok") <~ releasing
    Wire.reply(gateway, request, word) <~ Wire.release.refused(_, gateway, request, _, _, word)

    lease(inode_id) <- sweep(_) & lease(inode_id, _, until) & (until < now())
    lease(inode_id) <- doomed(inode_id)

    # --- soft state. A report lists all chunks of its node, so it ends each older sighting

    stored = scratch(chunk=str, node=Address)

    heard(node, at) <= Wire.heartbeat(_, node, at)
    counted(node, at) <= Wire.report(_, node, at, _)
    sighted(chunk, node, at) <= Wire.received(_, node, at, chunk)
    sighted(chunk, node, at) <= Wire.report(_, node, at, chunks) & each(chunk, chunks, position=_)
    sighted(chunk, node) <- (
        sighted(chunk, node, at) & counted(node, seen) & (at.value() < seen.value())
    )
    stored(chunk, node) <= sighted(chunk, node, _)
    is_alive = heard(node, seen) & (seen.value() > now() - DEAD_SECONDS)

    # --- chunks. A writer allocates them, stores them, and then publishes their list

    published = scratch(chunk=str, id=str)
    ranked = scratch(request=str, place=int, node=Address)

    published(chunk, inode_id) <= content(inode_id, chunks) & each(chunk, chunks, position=_)
    allocating = Wire.allocate(_, gateway, request, path, holder)
    Wire.allocate.refuse("no lease") <= allocating & notin(holds(path, holder, _))
    owner(request, inode_id) <+ allocating & holds(path, holder, inode_id)
    ranked(request, index((spread(request, node), node), per=request), node) <= (
        allocating & is_alive
    )
    Wire.targets(gateway, request, request, collect(node)) <~ (
        allocating & or_zero(ranked(request, place, node) & (place < COPIES))
    )
    Wire.reply(gateway, request, word) <~ Wire.allocate.refused(_, gateway, request, _, _, word)

    publishing = Wire.publish(_, gateway, request, path, holder, chunks)
    writing = publishing & holds(path, holder, inode_id)
    Wire.publish.refuse("no lease") <= publishing & notin(holds(path, holder, _))
    Wire.publish.refuse("foreign chunk") <= (
        writing & each(chunk, chunks, position=_) & notin(owner(chunk, inode_id))
    )
    content(inode_id, chunks) <+- writing
    lease(inode_id) <- writing
    owner(chunk) <- writing & owner(chunk, inode_id) & not_(one_of(chunk, chunks))
    Wire.reply(gateway, request, "ok") <~ publishing
    Wire.reply(gateway, request, word) <~ Wire.publish.refused(_, gateway, request, _, _, _, word)

    content(inode_id) <- doomed(inode_id)
    owner(chunk) <- doomed(inode_id) & owner(chunk, inode_id)
    owner(chunk) <- (
        sweep(_) & owner(chunk, inode_id) & notin(lease(inode_id, _, _))
        & notin(published(chunk, inode_id))
    )

    locating = Wire.locate(_, gateway, request, path)
    found = locating & full_path(path, inode_id, False)
    Wire.reply(gateway, request, "not found") <~ locating & notin(full_path(path, _, False))
    Wire.reply(gateway, request, "empty") <~ found & notin(content(inode_id, _))
    Wire.places(gateway, request, chunks, collect((chunk, node))) <~ (
        found & content(inode_id, chunks)
        & or_zero(published(chunk, inode_id) & stored(chunk, node))
    )

    # --- repair: copy the chunks of dead nodes, and discard those of no file

    repair = periodic(2.0)
    live = scratch(node=Address)
    have = scratch(chunk=Key(str), n=int, source=Address)
    spare = scratch(chunk=Key(str), node=Address)

    live(node) <= repair(_) & is_alive
    have(chunk, count(), min_(node)) <= live(node) & stored(chunk, node) & published(chunk, _)
    spare(chunk, argmin(node, by=spread(chunk, node))) <= (
        have(chunk, n, _) & (n < COPIES) & live(node) & notin(stored(chunk, node))
    )
    Wire.replicate(source, chunk, node) <~ spare(chunk, node) & have(chunk, _, source)
    Wire.discard(node, chunk) <~ repair(_) & stored(chunk, node) & notin(owner(chunk, _))
    assume("apart", Wire.replicate)
    assume("apart", Wire.discard)

    over_quota = invariant(top=str)
    twins = invariant(parent=str, name=str)
    orphan = invariant(id=str)
    ownerless = invariant(chunk=str)

    over_quota(top) <= quota(top, most) & used(top, n) & (n > most)
    twins(parent, name) <= (
        inode(inode_id, parent, name, _) & inode(child, parent, name, _) & (inode_id != child)
    )
    orphan(inode_id) <= inode(inode_id, _, _, _) & notin(full_path(_, inode_id, _))
    ownerless(chunk) <= published(chunk, inode_id) & notin(owner(chunk, inode_id))


class DataNode(Wire):
    """Stores chunks, and tells all name nodes which it has."""

    masters = roster("name")
    put = input(request=str, chunk=str, data=bytes)
    get = input(request=str, chunk=str)
    done = output(request=str, word=str)
    got = output(request=str, data=bytes)
    blob = table(chunk=Key(str), data=bytes, durable=True)
    pulse = periodic(1.0)
    census = periodic(3.0)
    assume("varies", blob)

    blob(chunk, data) <+ put(_, chunk, data) & notin(blob(chunk, _))
    done(request, "ok") <= put(request, _, _)
    got(request, data) <= get(request, chunk) & blob(chunk, data)
    done(request, "missing") <= get(request, chunk) & notin(blob(chunk, _))

    Wire.heartbeat(node, here, now()) <~ pulse(_) & masters(node)
    Wire.received(node, here, now(), chunk) <~ put(_, chunk, _) & masters(node)
    Wire.received(node, here, now(), chunk) <~ Wire.transfer(_, chunk, _) & masters(node)
    Wire.report(node, here, now(), collect(chunk)) <~ (
        census(_) & masters(node) & or_zero(blob(chunk, _))
    )

    Wire.transfer(target, chunk, data) <~ Wire.replicate(_, chunk, target) & blob(chunk, data)
    assume("apart", Wire.transfer)
    blob(chunk, data) <+ Wire.transfer(_, chunk, data) & notin(blob(chunk, _))
    blob(chunk) <- Wire.discard(_, chunk)


cluster = Cluster(gateway=Gateway * 2, name=NameNode * 3, data=DataNode * 4)
