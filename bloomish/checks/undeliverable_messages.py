"""Warns of a message that cannot arrive: no role that its address can name reads the channel."""

from collections.abc import Iterator

from bloomish import ir
from bloomish.checks.address_flow import AddressFlow, Candidates
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.variable_binding import is_positive, possible_assignments

OWN_ADDRESS = (
    "the first column of a channel is the receiver, and `here` is this node. To reply, use the "
    "column in which the request names its sender"
)


def undeliverable_warnings(
    deployment: ir.Deployment, flow: AddressFlow, role: str, rule: ir.Rule
) -> Iterator[Diagnostic]:
    """Yield a warning if no row that a rule of a role sends can reach a reader."""
    if rule.op != "<~" or not (candidates := flow.candidates(role, rule, rule.args[0])):
        return
    read = (flow.collection(role, atom.collection) for atom in rule.body if is_positive(atom))
    if any(request.wire and not flow.senders[request.wire] for request in read):
        return  # the class also serves other clusters, which have a sender of this request
    channel = flow.collection(role, rule.head)
    readers = flow.readers[channel.wire]
    if not (receivers := _roles_named_by(deployment, candidates)):
        what, fix = _no_such_node(deployment, channel, candidates)
    elif receivers & readers:
        return
    elif namesake := _namesake_at(deployment, flow, channel, receivers):
        what = (
            f"this rule sends on `{channel.wire}`, but the receiver reads `{namesake.wire}`, "
            "which is another channel"
        )
        fix = f"declare `{channel.name}` once, in a class that both programs inherit from"
    elif not readers:
        what = f"no rule of any role reads `{channel.name}`, so these messages have no effect"
        fix = f"add a rule that reads `{channel.name}` at {_listed(receivers)}, or remove this rule"
    else:
        own = flow.is_own_address(role, rule, rule.args[0])
        what = (
            f"this rule sends `{channel.name}` to {'its own node' if own else _listed(receivers)}, "
            f"but the rules that read the channel run at {_listed(readers)}"
        )
        fix = OWN_ADDRESS if own else _other_address_fix(flow, role, rule, readers)
    yield Diagnostic("undeliverable", rule.span, what, fix)


def _other_address_fix(flow: AddressFlow, role: str, rule: ir.Rule, readers: set[str]) -> str:
    for atom in filter(is_positive, rule.body):
        request = flow.collection(role, atom.collection)
        if not request.wire or rule.args[0] not in atom.args:
            continue
        if askers := flow.senders[request.wire] - readers:
            return f"move the rules that read `{rule.head}` to {_listed(askers)}"
        column = request.columns[atom.args.index(rule.args[0])].name
        return f"let the rule that sends `{request.name}` put `here` into its column `{column}`"
    return f'take the address from `roster("{min(readers)}")`, or from the request'


def missing_shard_warnings(
    deployment: ir.Deployment, role: ir.Role, rule: ir.Rule
) -> Iterator[Diagnostic]:
    """Yield a warning if a rule looks a node up by a remainder that can exceed the last number."""
    values = {
        ir.Var(name): value
        for literal in rule.body
        if isinstance(literal, ir.Condition)
        for name, value in possible_assignments(literal.test)
    }
    for atom in filter(is_positive, rule.body):
        for place, arg in enumerate(atom.args):
            match values.get(arg) if isinstance(arg, ir.Var) else arg:
                case ir.Binary("%", _, ir.Const(int(divisor))):
                    shards = _numbered_role(deployment, role, atom.collection, place)
                    if shards and shards.size < divisor:
                        yield Diagnostic(
                            "undeliverable",
                            rule.span,
                            f"`% {divisor}` can be {divisor - 1}, but `{atom.collection}` numbers "
                            f"the nodes of the role {shards.name} only up to {shards.size - 1}",
                            f"write `% {shards.size}`, or give that role {divisor} nodes",
                        )


def _numbered_role(
    deployment: ir.Deployment, role: ir.Role, name: str, place: int
) -> ir.Role | None:
    """Return the role whose nodes a column numbers, as in `shard(index(node), node)`."""
    program = role.program
    rosters = {one.name: one.role for one in program.collections if one.kind == "roster"}
    if any(facts.collection == name for facts in program.facts):
        return None
    match [(rule.args[place], rule.body) for rule in program.rules if rule.head == name]:
        case [(ir.Aggregate() as number, (ir.Atom(roster),))] if number.kind.ranks:
            return next((one for one in deployment.roles if one.name == rosters.get(roster)), None)
    return None


def _roles_named_by(deployment: ir.Deployment, candidates: Candidates) -> set[str]:
    return {
        role.name
        for role in deployment.roles
        if None in candidates
        or role.name in candidates
        or any(ir.Const(f"{role.name}-{number}") in candidates for number in range(role.size))
    }


def _no_such_node(
    deployment: ir.Deployment, channel: ir.Collection, candidates: Candidates
) -> tuple[str, str]:
    address = min(str(one.value) for one in candidates if isinstance(one, ir.Const))
    what = f'this rule sends `{channel.name}` to "{address}", but no node has that address'
    meant = [role for role in deployment.roles if address.lower().startswith(role.name.lower())]
    nodes = ", ".join(
        f'"{role.name}-0"' + f' to "{role.name}-{role.size - 1}"' * (role.size > 1)
        for role in meant or deployment.roles
    )
    roster = meant[0].name if meant else "ROLE"
    return what, f'take the address from `roster("{roster}")`, or name a node: {nodes}'


def _namesake_at(
    deployment: ir.Deployment, flow: AddressFlow, channel: ir.Collection, receivers: set[str]
) -> ir.Collection | None:
    """Return another channel of the same name that a receiver reads, and on which nobody sends."""
    namesakes = (
        other
        for role in deployment.roles
        if role.name in receivers
        for other in role.program.collections
        if other.name.rpartition(".")[2] == channel.name.rpartition(".")[2]
        if role.name in flow.readers[other.wire] and flow.senders[other.wire] <= {role.name}
    )
    return next(namesakes, None)


def _listed(roles: set[str]) -> str:
    return f"the role{'s' * (len(roles) > 1)} {' and '.join(sorted(roles))}"
