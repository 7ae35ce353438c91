"""Nurses swap two shifts that different wards keep, if each still holds the shift that she offers.

Expected (model-labelled): two-phase commit among the wards: both shifts change hands, or none.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, input, notin, output
from bloomish import assume, table, variables

a, b, new, nurse, old, s, shift, t, v, w = variables("a b new nurse old s shift t v w")


class Wire(Program):
    assign = channel(to=Address, shift=str, nurse=str)
    hand_over = channel(to=Address, shift=str, old=str, new=str)


class Ward(Wire):
    rota = table(shift=Key(str), nurse=str, durable=True)
    board = output(shift=str, nurse=str)

    rota(shift, nurse) <+ Wire.assign(_, shift, nurse) & notin(rota(shift, _))
    rota(shift, new) <+- Wire.hand_over(_, shift, old, new) & rota(shift, old)
    board <= rota
    assume("decides", rota)


class Office(Wire):
    plan = input(ward=Address, shift=str, nurse=str)
    swap = input(ward=Address, shift=str, nurse=str, ward2=Address, shift2=str, nurse2=str)
    assume("together", Wire.hand_over)

    Wire.assign(w, shift, nurse) <~ plan(w, shift, nurse)
    Wire.hand_over(v, s, a, b) <~ swap(v, s, a, _, _, b)
    Wire.hand_over(w, t, b, a) <~ swap(_, _, a, w, t, b)


cluster = Cluster(ward=Ward * 3, office=Office * 2)
ORDERS = {"ward": "commit"}


def play(run):
    for i, name in enumerate(["ada", "bo", "cy"]):
        run.insert("office-0", "plan", (f"ward-{i}", "night", name))
    run.quiet()
    run.insert("office-0", "swap", ("ward-0", "night", "ada", "ward-1", "night", "bo"))
    run.insert("office-1", "swap", ("ward-2", "night", "cy", "ward-1", "night", "bo"))
    run.quiet()
    holders = [run.rows(f"ward-{i}", "rota")[0][1] for i in range(3)]
    assert holders in (["bo", "ada", "cy"], ["ada", "cy", "bo"])
