"""Each member is a founder or was added. So a new disk has no vote in an old epoch."""

from random import Random

from bloomish import (
    Address, Any, _, as_record, calls, contract, each, lemma, not_, notin, scratch, variables,
)
from bloomish.programs.log.functions import Ballot, step
from bloomish.programs.log.interface import Member
from bloomish.programs.log.membership import Wish
from bloomish.programs.log.proof.history import Assumed, Seen
from bloomish.programs.log.proof.reads import Polls
from bloomish.programs.log.proof.replica import is_ordinary, new_members

after, ballot, batch, epoch, members, name, node, now, one, wish = variables(
    "after ballot batch epoch members name node now one wish"
)
requested = as_record(wish, Wish)

REPROPOSED = "row_missing bad_cursor null_ballot bad_report vote_invented"
"""The lemmas that say: the votes that a new leader proposes again have been proposed before."""


def _some_change(chance: Random) -> tuple[Any, Any]:
    """Return some members, and a wish."""
    members = [(f"replica-{number}", disk) for number in range(4) for disk in ("", "new")]
    present = chance.sample(members, chance.randrange(5))
    return tuple(present), (chance.random() < 0.5, *chance.choice(members))


class Admissions(Polls):
    """Lemmas that follow a member from the input `add` into a configuration."""

    step_calls = calls(step, examples=_some_change)
    allowed = scratch(members=Any, wish=Any, member=Any)
    allowed(members, wish, one) <= step_calls(members, wish, _) & each(one, members)
    allowed(members, wish, Member(requested.replica, requested.disk)) <= (
        step_calls(members, wish, _) & requested.joins
    )

    # A step adds only the member that shall join.
    wrong_step = contract(member=Any)
    wrong_step(one) <= (
        step_calls(members, wish, after) & each(one, after) & notin(allowed(members, wish, one))
    )

    admitted = scratch(member=Any)
    admitted(Member(node, "")) <= Seen.replicas(node)
    admitted(Member(node, name)) <= Seen.add(_, node, name)

    # Only `add` makes a wish to join.
    wish_invented = lemma(node=Address)
    wish_invented(node) <= (
        Seen.wishes(node, wish) & wish.joins & notin(Seen.add(_, wish.replica, wish.disk))
    )
    wish_invented(node) <= (
        Seen.wished(node, wish, _) & wish.joins & notin(Seen.add(_, wish.replica, wish.disk))
    )

    # A leader proposes the present members, after at most one step towards a wish.
    stranger_proposed = lemma(ballot=Ballot).using(
        f"{REPROPOSED} never_proposed wish_invented unknown_members stranger_admitted"
    )
    stranger_proposed(ballot) <= (
        Seen.has_proposed(_, ballot, _, batch) & not_(is_ordinary(batch))
        & each(one, new_members(batch)) & notin(admitted(one))
    )

    # The members of an epoch are the founders, or come from a proposal.
    stranger_admitted = lemma(epoch=int).using(
        "uncertain_log never_proposed stranger_proposed unknown_members"
    )
    stranger_admitted(epoch) <= (
        Seen.in_epoch(_, epoch, members) & each(one, members) & notin(admitted(one))
    )


class Disks(Admissions):
    """Lemmas that lead from the assumption about `new_disk` to the votes of a new disk."""

    # A replica stores the name that its disk gets before the first tick.
    disk_ignored = lemma(node=Address)
    disk_ignored(node) <= Seen.replicas(node) & notin(Seen.disk(node, _))
    disk_ignored(node) <= Seen.configuration(node, _) & notin(Seen.disk_names(node, _))
    disk_ignored(node) <= Seen.lost_configuration(node, _) & notin(Seen.lost_disk_names(node, _))
    disk_ignored(node) <= Seen.disk(node, name) & (name != "") & notin(Seen.disk_names(node, name))
    disk_ignored(node) <= (
        Seen.disk(node, "") & Seen.disk_names(node, _) & notin(Seen.disk_names(node, ""))
    )

    # A lost configuration was a real one.
    unknown_lost_epoch = lemma(node=Address).using("unknown_members")
    unknown_lost_epoch(node) <= (
        Seen.lost_configuration(node, now) & notin(Seen.in_epoch(_, now.epoch, now.members))
    )

    # When a disk is lost, its epoch and all earlier epochs already have their members.
    added_late = lemma(node=Address).using(
        "stranger_admitted unknown_lost_epoch unknown_members astray uncertain_log slot_skipped "
        "bad_epoch two_chosen epochs_overlap"
    )
    added_late(node) <= (
        Seen.lost_configuration(node, now) & Seen.in_epoch(_, epoch, members) & (epoch <= now.epoch)
        & each(one, members) & (name == as_record(one, Member).disk) & (name != "")
        & (one == Member(node, name)) & notin(Assumed.added_early(node, name))
    )

    # The name of the next disk was not added by then, so none of these epochs has that name.
    disk_votes_again = lemma(node=Address).implied_by("disk_ignored added_late unknown_members")
    disk_votes_again(node) <= (
        Seen.configuration(node, now) & each(one, now.members) & Seen.disk(node, name)
        & (one == Member(node, name)) & Seen.lost(node, epoch) & (now.epoch <= epoch)
        & (epoch > 0)
    )
