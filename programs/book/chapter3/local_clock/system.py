"""Users stay logged in for one second, by a clock that nobody can set.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 3.
"""

from bloomish import (
    Cluster, Key, Max, Program, ghost, input, invariant, notin, output, periodic, table, variables,
)

beats, began, time, user = variables("beats began time user")


class Server(Program):
    login = input(user=str)
    beat = periodic(0.1)
    clock = table(one=Key(int), time=Max(float))
    sessions = table(user=Key(str), began=float)
    online = output(user=str)

    clock <= [(1, 0.0)]
    clock(1, beats * 0.1) <= beat(beats)
    sessions(user, time) <+- login(user) & clock(1, time)
    online(user) <= sessions(user, began) & clock(1, time) & (time - began < 1.0)

    # The claim: a session lasts for ten beats, give or take one.
    age = table(beats=Max(int))
    logins = table(user=Key(str), beats=int)
    wrong_length = invariant(user=str)
    ghost(age, logins, wrong_length)

    age <= [(0,)]
    age(beats) <= beat(beats)
    logins(user, beats) <+- login(user) & age(beats)
    wrong_length(user) <= (
        logins(user, began) & age(beats) & (beats < began + 9) & notin(online(user))
    )
    wrong_length(user) <= logins(user, began) & age(beats) & (beats > began + 11) & online(user)


cluster = Cluster(server=Server).as_written()
