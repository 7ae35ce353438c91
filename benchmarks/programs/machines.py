"""A virtual machine takes cores from its project's budget and from its zone: from both or neither.

The tables of a role have no common key, because a machine is known by its name.
"""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    here,
    input,
    notin,
    output,
    roster,
    scratch,
    table,
    variables,
)

cores, front, name, node, project, request, spare, word, zone = variables(
    "cores front name node project request spare word zone"
)
TENANTS = 16


class Messages(Program):
    bill = channel(to=Address, front=Address, request=str, name=str, project=str, cores=int)
    host = channel(to=Address, front=Address, request=str, name=str, zone=str, cores=int)
    unbill = channel(to=Address, front=Address, request=str, name=str, project=str)
    unhost = channel(to=Address, name=str, zone=str)
    reply = channel(to=Address, request=str, word=str)


class Front(Messages):
    budgets = roster("budget")
    sites = roster("site")
    start = input(request=str, name=str, project=str, zone=str, cores=int)
    stop = input(request=str, name=str, project=str, zone=str)
    answer = output(request=str, word=str)

    assume("together", Messages.bill, Messages.host)
    Messages.bill(node, here, request, name, project, cores) <~ (
        start(request, name, project, _, cores) & budgets(node)
    )
    Messages.host(node, here, request, name, zone, cores) <~ (
        start(request, name, _, zone, cores) & sites(node)
    )
    assume("together", Messages.unbill, Messages.unhost)
    Messages.unbill(node, here, request, name, project) <~ (
        stop(request, name, project, _) & budgets(node)
    )
    Messages.unhost(node, name, zone) <~ stop(_, name, _, zone) & sites(node)
    answer(request, word) <= Messages.reply(_, request, word)


class Budget(Messages):
    allowance = table(project=Key(str), cores=int, durable=True)
    billed = table(name=Key(str), project=str, cores=int, durable=True)
    covered = scratch(front=Address, request=str, name=str, project=str, cores=int)
    allowance <= [(f"p{number}", 8) for number in range(TENANTS)]
    assume("decides", allowance)

    covered(front, request, name, project, cores) <= (
        Messages.bill(_, front, request, name, project, cores) & allowance(project, spare)
        & (spare >= cores) & notin(billed(name, _, _))
    )
    allowance(project, spare - cores) <+- (
        covered(_, _, _, project, cores) & allowance(project, spare)
    )
    billed(name, project, cores) <+ covered(_, _, name, project, cores)
    Messages.reply(front, request, "started") <~ covered(front, request, _, _, _)
    Messages.reply(front, request, "over budget") <~ (
        Messages.bill(_, front, request, _, _, _) & notin(covered(front, request, _, _, _))
    )

    ending = Messages.unbill(_, front, request, name, project) & billed(name, project, cores)
    allowance(project, spare + cores) <+- ending & allowance(project, spare)
    billed(name) <- ending
    Messages.reply(front, request, "stopped") <~ ending
    Messages.reply(front, request, "unknown") <~ (
        Messages.unbill(_, front, request, name, project) & notin(billed(name, project, _))
    )


class Site(Messages):
    capacity = table(zone=Key(str), cores=int, durable=True)
    hosted = table(name=Key(str), zone=str, cores=int, durable=True)
    fitting = scratch(front=Address, request=str, name=str, zone=str, cores=int)
    capacity <= [(f"z{number}", 8) for number in range(TENANTS)]
    assume("decides", capacity)

    fitting(front, request, name, zone, cores) <= (
        Messages.host(_, front, request, name, zone, cores) & capacity(zone, spare)
        & (spare >= cores) & notin(hosted(name, _, _))
    )
    capacity(zone, spare - cores) <+- fitting(_, _, _, zone, cores) & capacity(zone, spare)
    hosted(name, zone, cores) <+ fitting(_, _, name, zone, cores)
    Messages.reply(front, request, "zone full") <~ (
        Messages.host(_, front, request, _, _, _) & notin(fitting(front, request, _, _, _))
    )

    leaving = Messages.unhost(_, name, zone) & hosted(name, zone, cores)
    capacity(zone, spare + cores) <+- leaving & capacity(zone, spare)
    hosted(name) <- leaving


cluster = Cluster(front=Front * 2, budget=Budget, site=Site)
