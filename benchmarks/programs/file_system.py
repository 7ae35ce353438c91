"""A small distributed file system in the spirit of BOOM-FS and HDFS.

It is an earlier form of `programs/file_system`, which release 0.11.0 can plan, too.
"""
# ruff: noqa: E501, F403, F405, I001

import hashlib
import zlib

from bloomish import *

(
    at, child, chunk, chunks, counts, data, gateway, holder, holders, ident, is_dir, k, kind, master,
    most, n, name, names, node, nodes, parent, path, place, request, seen, source, target, top, until,
    word
) = variables(
    "at child chunk chunks counts data gateway holder holders ident is_dir k kind master most n name "
    "names node nodes parent path place request seen source target top until word "
)

LEASE = 20.0
COPIES = 2
DEAD = 8.0


@function
def spread(chunk: str, node: Address) -> int:
    return zlib.crc32(hashlib.sha256(f"{chunk} {node}".encode()).digest())


@function
def length(data: bytes) -> int:
    return len(data)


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
    make = channel(to=Address, gateway=Address, request=str, path=str, is_dir=bool)
    move = channel(to=Address, gateway=Address, request=str, path=str, target=str)
    remove = channel(to=Address, gateway=Address, request=str, path=str)
    browse = channel(to=Address, gateway=Address, request=str, path=str)
    reply = channel(to=Address, request=str, word=str)
    entries = channel(to=Address, request=str, names=list[str])
    acquire = channel(to=Address, gateway=Address, request=str, path=str, holder=str)
    release = channel(to=Address, gateway=Address, request=str, path=str, holder=str)
    restrict = channel(to=Address, gateway=Address, request=str, path=str, most=int)
    allocate = channel(to=Address, gateway=Address, request=str, path=str, holder=str)
    publish = channel(to=Address, gateway=Address, request=str, path=str, holder=str, chunks=list[str])
    locate = channel(to=Address, gateway=Address, request=str, path=str)
    targets = channel(to=Address, request=str, chunk=str, nodes=list[Address])
    places = channel(to=Address, request=str, chunks=list[str], copies=list[tuple[str, Address]])
    heartbeat = channel(to=Address, node=Address, at=float)
    report = channel(to=Address, node=Address, at=float, chunks=list[str])
    received = channel(to=Address, node=Address, at=float, chunk=str)
    replicate = channel(to=Address, chunk=str, target=Address)
    transfer = channel(to=Address, chunk=str, data=bytes)
    discard = channel(to=Address, chunk=str)
    assume("lossy", replicate, transfer, discard)
    tally = channel(to=Address, node=Address, kind=str, n=int)
    assume("lossy", tally)
    tune = channel(to=Address, gateway=Address, request=str, path=str, n=int)
    assume("unordered", tune, browse, make, move, remove, acquire, release, restrict, allocate, publish, locate, report, received, heartbeat)
    assume("lossy", heartbeat, report, received)


class Gateway(Wire):
    masters = roster("name")
    mkdir = input(request=str, path=str)
    create = input(request=str, path=str)
    rename = input(request=str, path=str, target=str)
    delete = input(request=str, path=str)
    ls = input(request=str, path=str)
    answer = output(request=str, word=str)
    listing = output(request=str, names=list[str])

    Wire.make(node, here, request, path, True) <~ mkdir(request, path) & masters(node)
    Wire.make(node, here, request, path, False) <~ create(request, path) & masters(node)
    Wire.move(node, here, request, path, target) <~ rename(request, path, target) & masters(node)
    Wire.remove(node, here, request, path) <~ delete(request, path) & masters(node)
    Wire.browse(node, here, request, path) <~ ls(request, path) & masters(node)
    answer(request, word) <= Wire.reply(_, request, word)
    listing(request, names) <= Wire.entries(_, request, names)
    lock = input(request=str, path=str, holder=str)
    unlock = input(request=str, path=str, holder=str)
    set_quota = input(request=str, path=str, most=int)
    Wire.acquire(node, here, request, path, holder) <~ lock(request, path, holder) & masters(node)
    Wire.release(node, here, request, path, holder) <~ unlock(request, path, holder) & masters(node)
    Wire.restrict(node, here, request, path, most) <~ set_quota(request, path, most) & masters(node)
    add_chunk = input(request=str, path=str, holder=str)
    commit = input(request=str, path=str, holder=str, chunks=list[str])
    find = input(request=str, path=str)
    write_to = output(request=str, chunk=str, nodes=list[Address])
    read_from = output(request=str, chunks=list[str], copies=list[tuple[str, Address]])
    Wire.allocate(node, here, request, path, holder) <~ add_chunk(request, path, holder) & masters(node)
    Wire.publish(node, here, request, path, holder, chunks) <~ commit(request, path, holder, chunks) & masters(node)
    Wire.locate(node, here, request, path) <~ find(request, path) & masters(node)
    write_to(request, chunk, nodes) <= Wire.targets(_, request, chunk, nodes)
    read_from(request, chunks, nodes) <= Wire.places(_, request, chunks, nodes)
    # --- statistics converge without coordination
    totals = table(kind=Key(str), counts=GCounter)
    usage = output(kind=Key(str), n=Max(int))
    totals(kind, {node: n}) <= Wire.tally(_, node, kind, n)
    usage(kind, counts.value()) <= totals(kind, counts)
    set_copies = input(request=str, path=str, n=int)
    Wire.tune(node, here, request, path, n) <~ set_copies(request, path, n) & masters(node)


class NameNode(Wire):
    # --- the name space; an inode is named after the request that made it
    inode = table(ident=Key(str), parent=str, name=str, is_dir=bool, durable=True)
    assume("copies", inode)
    inode <= [("root", "", "", True)]

    fqpath = scratch(path=str, ident=str, is_dir=bool)
    fqpath("/", "root", True) <= inode("root", _, _, _)
    fqpath(below(path, name), ident, is_dir) <= (
        fqpath(path, parent, True) & inode(ident, parent, name, is_dir) & (ident != "root")
    )

    within = scratch(top=str, ident=str)
    within(ident, ident) <= inode(ident, _, _, _)
    within(top, child) <= within(top, parent) & inode(child, parent, _, _)

    making = Wire.make(_, gateway, request, path, is_dir)
    Wire.make.refuse("bad name") <= making & (basename(path) == "")
    Wire.make.refuse("exists") <= making & fqpath(path, _, _)
    Wire.make.refuse("no directory") <= making & notin(fqpath(dirname(path), _, True))
    inode(request, parent, basename(path), is_dir) <+ making & fqpath(dirname(path), parent, True)
    Wire.reply(gateway, request, "ok") <~ making
    Wire.reply(gateway, request, word) <~ Wire.make.refused(_, gateway, request, _, _, word)

    moving = Wire.move(_, gateway, request, path, target)
    Wire.move.refuse("not found") <= moving & notin(fqpath(path, _, _))
    Wire.move.refuse("exists") <= moving & fqpath(target, _, _)
    Wire.move.refuse("no directory") <= moving & notin(fqpath(dirname(target), _, True))
    Wire.move.refuse("into itself") <= (
        moving & fqpath(path, ident, _) & fqpath(dirname(target), parent, _) & within(ident, parent)
    )
    inode(ident, parent, basename(target), is_dir) <+- (
        moving & fqpath(path, ident, is_dir) & fqpath(dirname(target), parent, True)
    )
    Wire.reply(gateway, request, "ok") <~ moving
    Wire.reply(gateway, request, word) <~ Wire.move.refused(_, gateway, request, _, _, word)

    removing = Wire.remove(_, gateway, request, path)
    doomed = scratch(ident=str)
    Wire.remove.refuse("not found") <= removing & notin(fqpath(path, _, _))
    Wire.remove.refuse("root") <= removing & (path == "/")
    doomed(ident) <= removing & fqpath(path, top, _) & within(top, ident)
    inode(ident) <- doomed(ident)
    Wire.reply(gateway, request, "ok") <~ removing
    Wire.reply(gateway, request, word) <~ Wire.remove.refused(_, gateway, request, _, word)

    browsing = Wire.browse(_, gateway, request, path)
    Wire.reply(gateway, request, "not found") <~ browsing & notin(fqpath(path, _, True))
    Wire.entries(gateway, request, collect(name)) <~ (
        browsing & fqpath(path, parent, True) & or_zero(inode(_, parent, name, _))
    )
    # --- leases: one writer for each file; asking again renews
    lease = table(ident=Key(str), holder=str, until=float, durable=True)
    sweep = periodic(2.0)

    acquiring = Wire.acquire(_, gateway, request, path, holder)
    Wire.acquire.refuse("not found") <= acquiring & notin(fqpath(path, _, False))
    Wire.acquire.refuse("busy") <= acquiring & fqpath(path, ident, _) & lease(ident, name, _) & (name != holder)
    lease(ident, holder, now() + LEASE) <+- acquiring & fqpath(path, ident, _)
    Wire.reply(gateway, request, "ok") <~ acquiring
    Wire.reply(gateway, request, word) <~ Wire.acquire.refused(_, gateway, request, _, _, word)

    holds = scratch(path=str, holder=str, ident=str)
    holds(path, holder, ident) <= lease(ident, holder, _) & fqpath(path, ident, _)
    releasing = Wire.release(_, gateway, request, path, holder)
    Wire.release.refuse("no lease") <= releasing & notin(holds(path, holder, _))
    lease(ident) <- releasing & holds(path, holder, ident)
    Wire.reply(gateway, request, "ok") <~ releasing
    Wire.reply(gateway, request, word) <~ Wire.release.refused(_, gateway, request, _, _, word)

    lease(ident) <- sweep(_) & lease(ident, _, until) & (until < now())
    lease(ident) <- doomed(ident)

    # --- quotas: the most inodes in a tree
    quota = table(top=Key(str), most=int, durable=True)
    used = scratch(top=Key(str), n=int)
    used(top, count()) <= within(top, _)

    restricting = Wire.restrict(_, gateway, request, path, most)
    Wire.restrict.refuse("not found") <= restricting & notin(fqpath(path, _, True))
    Wire.restrict.refuse("over quota") <= restricting & fqpath(path, top, _) & used(top, n) & (n > most)
    quota(top, most) <+- restricting & fqpath(path, top, _)
    quota(top) <- doomed(top)
    Wire.reply(gateway, request, "ok") <~ restricting
    Wire.reply(gateway, request, word) <~ Wire.restrict.refused(_, gateway, request, _, _, word)

    Wire.make.refuse("over quota") <= (
        making & fqpath(dirname(path), parent, _) & within(top, parent) & quota(top, most) & used(top, n) & (n >= most)
    )
    Wire.move.refuse("over quota") <= (
        moving & fqpath(path, ident, _) & used(ident, k) & fqpath(dirname(target), parent, _)
        & within(top, parent) & notin(within(top, ident)) & quota(top, most) & used(top, n) & (n + k > most)
    )

    over_quota = invariant(top=str)
    twins = invariant(parent=str, name=str)
    orphan = invariant(ident=str)
    over_quota(top) <= quota(top, most) & used(top, n) & (n > most)
    twins(parent, name) <= inode(ident, parent, name, _) & inode(child, parent, name, _) & (ident != child)
    orphan(ident) <= inode(ident, _, _, _) & notin(fqpath(_, ident, _))
    # --- soft state, as in HDFS: what each name node has heard from the data nodes
    heard = table(node=Key(Address), seen=Max(float))
    counted = table(node=Key(Address), seen=Max(float))
    sighted = table(chunk=Key(str), node=Key(Address), at=Max(float))
    stored = scratch(chunk=str, node=Address)
    heard(node, at) <= Wire.heartbeat(_, node, at)
    counted(node, at) <= Wire.report(_, node, at, _)
    sighted(chunk, node, at) <= Wire.received(_, node, at, chunk)
    sighted(chunk, node, at) <= Wire.report(_, node, at, chunks) & each(chunk, chunks, position=_)
    sighted(chunk, node) <- sighted(chunk, node, at) & counted(node, seen) & (at.value() < seen.value())
    stored(chunk, node) <= sighted(chunk, node, _)

    # --- chunks: a writer allocates them, stores them, and then publishes their list
    owner = table(chunk=Key(str), ident=str, durable=True)
    content = table(ident=Key(str), chunks=list[str], durable=True)
    published = scratch(chunk=str, ident=str)
    published(chunk, ident) <= content(ident, chunks) & each(chunk, chunks, position=_)

    allocating = Wire.allocate(_, gateway, request, path, holder)
    ranked = scratch(request=str, place=int, node=Address)
    Wire.allocate.refuse("no lease") <= allocating & notin(holds(path, holder, _))
    owner(request, ident) <+ allocating & holds(path, holder, ident)
    ranked(request, index((spread(request, node), node), per=request), node) <= (
        allocating & heard(node, seen) & (seen.value() > now() - DEAD)
    )
    Wire.targets(gateway, request, request, collect(node)) <~ (
        allocating & or_zero(ranked(request, place, node) & (place < COPIES))
    )
    Wire.reply(gateway, request, word) <~ Wire.allocate.refused(_, gateway, request, _, _, word)

    publishing = Wire.publish(_, gateway, request, path, holder, chunks)
    Wire.publish.refuse("no lease") <= publishing & notin(holds(path, holder, _))
    Wire.publish.refuse("foreign chunk") <= (
        publishing & holds(path, holder, ident) & each(chunk, chunks, position=_) & notin(owner(chunk, ident))
    )
    content(ident, chunks) <+- publishing & holds(path, holder, ident)
    lease(ident) <- publishing & holds(path, holder, ident)
    owner(chunk) <- publishing & holds(path, holder, ident) & owner(chunk, ident) & not_(one_of(chunk, chunks))
    owner(chunk) <- doomed(ident) & owner(chunk, ident)
    content(ident) <- doomed(ident)
    Wire.reply(gateway, request, "ok") <~ publishing
    Wire.reply(gateway, request, word) <~ Wire.publish.refused(_, gateway, request, _, _, _, word)

    locating = Wire.locate(_, gateway, request, path)
    Wire.reply(gateway, request, "not found") <~ locating & notin(fqpath(path, _, False))
    Wire.reply(gateway, request, "empty") <~ locating & fqpath(path, ident, False) & notin(content(ident, _))
    Wire.places(gateway, request, chunks, collect((chunk, node))) <~ (
        locating & fqpath(path, ident, False) & content(ident, chunks)
        & or_zero(published(chunk, ident) & stored(chunk, node))
    )
    assume("copies", lease, quota, owner, content)
    assume("copies", heard, counted, sighted)
    # --- dead data nodes, re-replication and garbage
    repair = periodic(2.0)
    live = scratch(node=Address)
    good = scratch(chunk=str, node=Address)
    have = scratch(chunk=Key(str), n=int, source=Address)
    wanted = scratch(chunk=str, n=int)
    spare = scratch(chunk=Key(str), node=Address)
    live(node) <= repair(_) & heard(node, seen) & (seen.value() > now() - DEAD)
    good(chunk, node) <= live(node) & stored(chunk, node) & published(chunk, _)
    have(chunk, count(), min_(node)) <= good(chunk, node)
    spare(chunk, argmin(node, by=spread(chunk, node))) <= (
        have(chunk, n, _) & wanted(chunk, k) & (n < k) & live(node) & notin(stored(chunk, node))
    )
    Wire.replicate(source, chunk, node) <~ spare(chunk, node) & have(chunk, _, source)

    owner(chunk) <- sweep(_) & owner(chunk, ident) & notin(lease(ident, _, _)) & notin(published(chunk, ident))
    Wire.discard(node, chunk) <~ repair(_) & stored(chunk, node) & notin(owner(chunk, _))

    assume("apart", Wire.replicate)
    assume("apart", Wire.discard)
    ownerless = invariant(chunk=str)
    ownerless(chunk) <= published(chunk, ident) & notin(owner(chunk, ident))
    # --- statistics
    writers = table(ident=Key(str), holders=SetUnion(str), durable=True)
    peak = table(kind=Key(str), n=Max(int), durable=True)
    writers(ident, {holder}) <= publishing & holds(path, holder, ident)
    writers(ident) <- doomed(ident)
    peak("inodes", n) <= used("root", n)
    assume("copies", writers, peak)
    # --- added to the running cluster: a number of copies for each file
    factor = table(ident=Key(str), n=int, durable=True)
    assume("copies", factor)
    tuning = Wire.tune(_, gateway, request, path, n)
    Wire.tune.refuse("not found") <= tuning & notin(fqpath(path, _, False))
    factor(ident, n) <+- tuning & fqpath(path, ident, _)
    factor(ident) <- doomed(ident)
    Wire.reply(gateway, request, "ok") <~ tuning
    Wire.reply(gateway, request, word) <~ Wire.tune.refused(_, gateway, request, _, _, word)
    wanted(chunk, n) <= published(chunk, ident) & factor(ident, n)
    wanted(chunk, COPIES) <= published(chunk, ident) & notin(factor(ident, _))


class DataNode(Wire):
    masters = roster("name")
    put = input(request=str, chunk=str, data=bytes)
    get = input(request=str, chunk=str)
    done = output(request=str, word=str)
    got = output(request=str, data=bytes)
    blob = table(chunk=Key(str), data=bytes, durable=True)
    pulse = periodic(1.0)
    census = periodic(3.0)

    blob(chunk, data) <+ put(_, chunk, data) & notin(blob(chunk, _))
    done(request, "ok") <= put(request, _, _)
    got(request, data) <= get(request, chunk) & blob(chunk, data)
    done(request, "missing") <= get(request, chunk) & notin(blob(chunk, _))

    Wire.received(master, here, now(), chunk) <~ put(_, chunk, _) & masters(master)
    Wire.heartbeat(master, here, now()) <~ pulse(_) & masters(master)
    Wire.report(master, here, now(), collect(chunk)) <~ census(_) & masters(master) & or_zero(blob(chunk, _))
    Wire.transfer(target, chunk, data) <~ Wire.replicate(_, chunk, target) & blob(chunk, data)
    blob(chunk, data) <+ Wire.transfer(_, chunk, data) & notin(blob(chunk, _))
    Wire.received(master, here, now(), chunk) <~ Wire.transfer(_, chunk, _) & masters(master)
    blob(chunk) <- Wire.discard(_, chunk)
    gateways = roster("gateway")
    moved = table(kind=Key(str), n=int, durable=True)
    moved <= [("written", 0), ("read", 0)]
    moved("written", n + length(data)) <+- put(_, _, data) & moved("written", n)
    moved("read", n + length(data)) <+- get(_, chunk) & blob(chunk, data) & moved("read", n)
    Wire.tally(gateway, here, kind, n) <~ census(_) & moved(kind, n) & gateways(gateway)
    assume("varies", blob, moved)
    assume("apart", Wire.transfer)
    assume("apart", Wire.report, Wire.tally)
    assume("unordered", Wire.replicate, Wire.transfer, Wire.discard)


cluster = Cluster(gateway=Gateway * 2, name=NameNode * 3, data=DataNode * 4)
