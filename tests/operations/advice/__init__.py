"""Each `help:` that names a command is followed as printed, and the cluster ends healthy.

- `inventory.py` finds these texts in the source.
- `site.py` runs real nodes in threads, and the real command line.
- `kinds.py` has the kinds of clusters, and `scenario.py` the list of all scenarios.
- `test_advice.py` runs each scenario, and fails for an advice that no scenario follows.
- `composed/` makes cases from a seed, and `test_composed.py` plays them.
- The other files have the scenarios, by topic.

A scenario is a function that brings about a state, and follows the advice:

    @scenario(*LOGS)
    def a_lost_disk(site):
        site.replace_disk(site.first)
        site.follow("if its disk was lost, `bloomish members replace")

Each text with "`bloomish " in that function is a *phrase*.  It is a part of one advice, and ends
inside the command to run.  " ... " stands for any text.  `follow` waits until `status` prints that
advice, or takes it from `said`.  It then runs the printed command, and fills only the placeholders
that it is given.  In the end, `status` must say `healthy`, and the cluster must have `site.words`.
"""
