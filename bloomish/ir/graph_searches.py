"""Searches in graphs.  networkx has them, too, but importing it would double the start-up time."""

from collections.abc import Callable, Iterable, Mapping


def reachable_from[Vertex](
    starts: Iterable[Vertex], step: Callable[[Vertex], Iterable[Vertex]]
) -> list[Vertex]:
    """Return `starts` and all vertices that `step` reaches from them, in breadth-first order."""
    found = [*dict.fromkeys(starts)]
    seen = set(found)
    for vertex in found:
        for other in step(vertex):
            if other not in seen:
                seen.add(other)
                found.append(other)
    return found


def strongly_connected_components[Node: (str, int)](
    nodes: Iterable[Node], successors: Mapping[Node, Iterable[Node]]
) -> list[list[Node]]:
    """Return strongly connected components, each after those that it reads (Tarjan, 1972).

    `successors` maps a node to what it reads.
    """
    index: dict[Node, int] = {}
    low: dict[Node, int] = {}
    on_stack: set[Node] = set()
    stack: list[Node] = []
    complete: list[list[Node]] = []
    for root in nodes:
        if root in index:
            continue
        work = [(root, iter(successors.get(root, ())))]
        index[root] = low[root] = len(index)
        stack.append(root)
        on_stack.add(root)
        while work:
            node, rest = work[-1]
            for after in rest:
                if after not in index:
                    index[after] = low[after] = len(index)
                    stack.append(after)
                    on_stack.add(after)
                    work.append((after, iter(successors.get(after, ()))))
                    break
                if after in on_stack:
                    low[node] = min(low[node], index[after])
            else:
                work.pop()
                if work:
                    low[work[-1][0]] = min(low[work[-1][0]], low[node])
                if low[node] == index[node]:
                    component: list[Node] = []
                    while True:
                        member = stack.pop()
                        on_stack.discard(member)
                        component.append(member)
                        if member == node:
                            break
                    complete.append(sorted(component))
    return complete


class UnionFind[Member]:
    """Sets that can be joined.  At first, each member is alone in its set."""

    def __init__(self) -> None:
        self._above: dict[Member, Member] = {}

    def root(self, member: Member) -> Member:
        """Return the member that stands for the set of a member."""
        while member in self._above:
            member = self._above[member]
        return member

    def join(self, members: Iterable[Member]) -> list[Member]:
        """Join the sets of some members.  Return their former roots; the first one stays a root."""
        roots = [*dict.fromkeys(map(self.root, members))]
        self._above.update((other, roots[0]) for other in roots[1:])
        return roots
