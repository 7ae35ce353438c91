"""An issue tracker with roles that can be revoked.

If a permission can be revoked, every write that it guards normally has to go through the log. Here,
a replica may use a copy of `members` that is up to ten seconds old. So commenting, closing,
reopening and labelling need no log. Opening an issue takes the next number of its project, which
only the log can give.
"""

from datetime import datetime
from typing import Literal

from bloomish import (
    Cluster, Default, Key, Service, _, caller, count, each, either, invariant, max_, notin, now,
    operation, or_zero, query, reference, scratch, table, variables,
)

at, author, body, email, id_, label, labels, n, name, p, role, state, text, title, user = variables(
    "at author body email id_ label labels n name p role state text title user"
)
Role = Literal["admin", "writer", "reader"]
State = Literal["open", "closed"]


class Tracker(Service, offline=True):
    """Keeps projects, their members, and their numbered issues."""

    users = table(user=Key(str), email=str)
    projects = table(project=Key(str), name=str)
    members = table(project=Key(str), user=Key(str), role=Role).stale(seconds=10)
    issues = table(
        project=Key(str), number=Key(int), title=str, body=str, author=str, at=datetime,
        state=Default(State, "open"),
    )
    comments = table(id=Key(str), project=str, number=int, author=str, text=str, at=datetime)
    labelled = table(project=str, number=int, label=str)

    known_user = reference(members, "user", to=users)
    known_issue = reference(comments, ("project", "number"), to=issues)
    no_admin = invariant(project=str)
    may_write = scratch(project=str)                    # the caller may write in this project
    last_number = scratch(project=Key(str), number=int)

    sign_up = operation(email=str)
    create_project = operation(project=str, name=str)
    grant = operation(project=str, user=str, role=Role)
    revoke = operation(project=str, user=str)
    open_issue = operation(project=str, title=str, body=str, labels=list[str]).returns(number=int)
    comment = operation(project=str, number=int, text=str)
    close_issue = operation(project=str, number=int, late=True)
    reopen = operation(project=str, number=int, late=True)
    add_label = operation(project=str, number=int, label=str, late=True)
    remove_label = operation(project=str, number=int, label=str, late=True)

    issue = query(project=str, number=int).returns(title=str, body=str, state=State)
    page = query(project=str, state=State).returns(number=int, title=str, comments=int).first(
        25, by="-number"
    )
    thread = query(project=str, number=int).returns(
        at=datetime, id=str, author=str, text=str
    ).first(100, by="at")
    search = query(project=str, text=str).returns(number=int, title=str).first(25, by="-number")
    tagged = query(project=str, label=str).returns(number=int, title=str).first(25, by="-number")

    # --- who may do what

    no_admin(p) <= projects(p, _) & notin(members(p, _, "admin"))
    may_write(p) <= members(p, caller(), role) & (role != "reader")

    for op in (grant, revoke):
        op.refuse("forbidden") <= op(project=p) & notin(members(p, caller(), "admin"))
    for op in (open_issue, comment, close_issue, reopen, add_label, remove_label):
        op.refuse("forbidden") <= op(project=p) & notin(may_write(p))
    for op in (issue, page, thread, search, tagged):
        op.refuse("forbidden") <= op(project=p) & notin(members(p, caller(), _))

    users(caller(), email) <+ sign_up(email)
    create_project.refuse("taken") <= create_project(p, _) & projects(p, _)
    projects(p, name) <+ create_project(p, name)
    members(p, caller(), "admin") <+ create_project(p, _)
    members(p, user, role) <+- grant(p, user, role)
    members(p, user) <- revoke(p, user)

    # --- issues

    last_number(p, max_(n)) <= issues(project=p, number=n)
    last_number(p, 0) <= projects(p, _) & notin(issues(project=p))
    issues(p, n + 1, title, body, caller(), now().to_datetime()) <+ (
        open_issue(p, title, body, _) & last_number(p, n)
    )
    labelled(p, n + 1, label) <+ (
        open_issue(p, _, _, labels) & each(label, labels) & last_number(p, n)
    )
    open_issue.answer(n + 1) <= open_issue(project=p) & last_number(p, n)

    issues(p, n).set(state="closed") <+ close_issue(p, n)
    issues(p, n).set(state="open") <+ reopen(p, n)
    comments(id_, p, n, caller(), text, now().to_datetime()) <+ (
        comment(p, n, text) & comment.id(id_)
    )
    add_label.refuse("no such issue") <= add_label(p, n, _) & notin(issues(project=p, number=n))
    labelled(p, n, label) <+ add_label(p, n, label)
    labelled(p, n, label) <- remove_label(p, n, label)

    # --- queries

    issue.answer(title, body, state) <= issue(p, n) & issues(p, n, title, body, state=state)
    page.answer(n, title, count(id_)) <= (
        page(p, state) & issues(p, n, title, state=state) & or_zero(comments(id_, p, n, _, _, _))
    )
    thread.answer(at, id_, author, text) <= thread(p, n) & comments(id_, p, n, author, text, at)
    search.answer(n, title) <= (
        search(p, text) & issues(p, n, title, body=body)
        & either(title.lower().contains(text.lower()), body.lower().contains(text.lower()))
    )
    tagged.answer(n, title) <= tagged(p, label) & labelled(p, n, label) & issues(p, n, title=title)


cluster = Cluster(tracker=Tracker * 3)
