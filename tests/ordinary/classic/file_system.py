"""Three name nodes keep one tree of files.  Data nodes only report that they are alive.

Expected (model-labelled): a log at the name nodes, for the commands but not for the heartbeats.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, function, here, input
from bloomish import not_, notin, now, output, periodic, roster, scratch, table, variables

above, asker, entry, folder, name, ok, path, request, target, to = variables(
    "above asker entry folder name ok path request target to"
)


@function
def part(path: str, place: int) -> str:
    return path.rpartition("/")[place]


class Wire(Program):
    make = channel(to=Address, asker=Address, request=str, path=str)
    move = channel(to=Address, asker=Address, request=str, path=str, target=str)
    done = channel(to=Address, request=str, ok=bool)
    alive = channel(to=Address, node=Address)


class NameNode(Wire):
    files = table(id=Key(str), parent=str, name=str, durable=True)
    heard = table(node=Key(Address), at=float)
    paths = scratch(path=str, id=str)
    placed = scratch(request=str, id=str, parent=str, name=str)
    asked = scratch(asker=Address, request=str)
    assume("copies", files)
    assume("varies", heard)

    files <= [("root", "", "")]
    paths("", "root") <= files("root", _, _)
    paths(above + "/" + name, entry) <= paths(above, folder) & files(entry, folder, name)

    placed(request, request, folder, part(path, 2)) <= (
        Wire.make(_, _, request, path) & paths(part(path, 0), folder) & notin(paths(path, _))
    )
    placed(request, entry, folder, part(target, 2)) <= (
        Wire.move(_, _, request, path, target) & paths(path, entry) & notin(paths(target, _))
        & paths(part(target, 0), folder) & not_(target.startswith(path + "/"))
    )
    files(entry, folder, name) <+- placed(_, entry, folder, name)
    asked(asker, request) <= Wire.make(_, asker, request, _)
    asked(asker, request) <= Wire.move(_, asker, request, _, _)
    Wire.done(asker, request, True) <~ asked(asker, request) & placed(request, _, _, _)
    Wire.done(asker, request, False) <~ asked(asker, request) & notin(placed(request, _, _, _))
    heard(to, now()) <+- Wire.alive(_, to)


class DataNode(Wire):
    names, beat = roster("name"), periodic(1.0)

    Wire.alive(to, here) <~ beat(_) & names(to)


class Client(Wire):
    names = roster("name")
    mkdir, rename = input(request=str, path=str), input(request=str, path=str, target=str)
    result = output(request=str, ok=bool)

    Wire.make(to, here, request, path) <~ mkdir(request, path) & names(to)
    Wire.move(to, here, request, path, target) <~ rename(request, path, target) & names(to)
    result(request, ok) <= Wire.done(_, request, ok)


cluster = Cluster(name=NameNode * 3, data=DataNode * 3, client=Client * 2)
ORDERS = {"name": "log"}
VICTIMS = ("name-0", "data-0", "name-1", "name-2")


def play(run):
    for number in range(8):
        for client in range(2):
            run.insert(f"client-{client}", "mkdir", (f"make {client} {number}", f"/d{number}"))
        run.go(0.05)
    run.go(5)
    for one in range(0, 8, 2):  # together, two such moves would cut both folders off the tree
        run.insert("client-0", "rename", (f"a{one}", f"/d{one}", f"/d{one + 1}/inner"))
        run.insert("client-1", "rename", (f"b{one}", f"/d{one + 1}", f"/d{one}/inner"))
    run.go(5)
    tree = sorted(run.rows("name-0", "files"))
    assert tree == sorted(run.rows("name-1", "files")) == sorted(run.rows("name-2", "files"))
    top = {row[0] for row in tree if row[1] == "root"}
    assert (len(tree), len(top), sum(row[1] in top for row in tree)) == (9, 4, 4)
