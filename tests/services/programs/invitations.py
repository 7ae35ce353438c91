"""Services whose calls make secrets."""

from bloomish import (
    Cluster, Key, Service, _, caller, notin, operation, partition, query, table, variables,
)

code, group, n = variables("code group n")


class Groups(Service, offline=True):
    names = table(group=str)
    found = operation(group=str, n=int)

    found.refuse("too small") <= found(_, n) & (n < 1)
    names(group) <+ found(group, _)


class Invitations(Groups):
    invitations = table(code=Key(str), group=str)
    members = table(group=str, user=str)
    invite = operation(group=str).returns(code=str)
    accept = operation(code=str)
    mine = query().returns(group=str)

    Groups.found.refuse("too large") <= Groups.found(_, n) & (n > 50)
    invitations("i-" + code, group) <+ invite(group) & invite.secret(code)
    invite.answer("i-" + code) <= invite.secret(code)
    accept.refuse("no such code") <= accept(code) & notin(invitations(code, _))
    members(group, caller()) <+ accept(code) & invitations(code, group)
    mine.answer(group) <= members(group, caller())


class Split(Service, offline=True):
    partition(by="group", groups=2)
    invitations = table(group=Key(str), code=Key(str))
    invite = operation(group=str).returns(code=str)
    invite_both = operation(group=str, other=str)

    invitations(group, code) <+ invite(group) & invite.secret(code)
    invite.answer(code) <= invite.secret(code)
    invitations(group, code) <+ invite_both(group, _) & invite_both.secret(code)
    invitations(group, code) <+ invite_both(_, group) & invite_both.secret(code)


before = Cluster(replica=Groups * 3)
cluster = Cluster(replica=Invitations * 3)
