"""Notes on three screens. Each note is added only once, so a removed note needs no tombstone.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.2, "U-Set".
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, here, input, notin, now, protocol,
    roster, scratch, table, variables,
)

note, screen, tag = variables("note screen tag")


class Screen(Program):
    protocol(by="each note is written once")
    screens = roster("screen")
    add = input(note=str)
    remove = input(note=str)
    tell_added = channel(to=Address, note=str, tag=(Address, float), durable=True)
    tell_removed = channel(to=Address, note=str, tag=(Address, float), durable=True)
    held = table(note=str, tag=(Address, float), durable=True)
    waiting = table(note=str, tag=(Address, float), durable=True)   # removals that arrived early
    notes = scratch(note=str)
    removals = scratch(note=str)
    converged(notes)

    # The tag (author, time) makes a note unique, even if another note has the same text.
    tell_added(screen, note, (here, now())) <~ add(note) & screens(screen)
    tell_removed(screen, note, tag) <~ remove(note) & held(note, tag) & screens(screen)
    held(note, tag) <= tell_added(_, note, tag)
    waiting(note, tag) <= tell_removed(_, note, tag)
    held(note, tag) <- waiting(note, tag) & held(note, tag)
    waiting(note, tag) <- waiting(note, tag) & held(note, tag)
    notes(note) <= held(note, _)
    removals(note) <= waiting(note, _)

    # The claim: a note stays until somebody removes it, and then it goes.
    taken_down = table(note=str, durable=True)
    pre = table(note=str, tag=(Address, float), stays=bool)
    post = scratch(note=str, tag=(Address, float), stays=bool)
    ghost(taken_down, pre, post)

    taken_down(note) <= tell_removed(_, note, _)
    pre(note, (here, now()), True) <= add(note)
    pre(note, tag, False) <= remove(note) & held(note, tag)
    post(note, tag, True) <= pre(note, tag, True) & notes(note)
    post(note, tag, True) <= pre(note, tag, True) & taken_down(note)
    post(note, tag, False) <= pre(note, tag, False) & notin(held(note, tag))


cluster = Cluster(screen=Screen * 3).as_written()
