"""Computes the result of each call from the rows that its operation's rules derive.

A replica embeds this program twice: as `logged` for the calls of the log, and as `local` for the
calls that it runs by itself. Compiled rules read `call` and `now`, and derive the other collections
under "accepts".
"""

from bloomish import Any, Key, Max, Program, _, collect, min_, notin, scratch, variables
from bloomish.programs.serving.records import FAILED, OK, REFUSED, RETRY, Result

id_, rank, reason, row, rows, time = variables("id_ rank reason row rows time")


class Evaluation(Program):
    # --- provides

    now = scratch(time=float)                           # what `now()` is in the rules of the calls
    success = scratch(id=str)                           # the writes of this call take effect
    answer_list = scratch(id=Key(str), rows=Any)        # all pairs (rank, row) of a call's answer
    result = scratch(id=str, result=Result)             # how a call has ended

    # --- accepts

    call = scratch(id=str, operation=str, arguments=Any)    # a call that runs in this tick
    clock = scratch(time=Max(float))                    # `now` is the greatest time given here
    # A rule refuses the call; of several refusals, the client gets the one with the lowest rank.
    refusal = scratch(id=str, rank=int, reason=str)
    evidence = scratch(id=str, reason=str, row=Any)  # a row that conflicts, or breaks an invariant
    failure = scratch(id=str, reason=str)               # the call has broken a limit
    postponement = scratch(id=str, reason=str)          # the call lacks escrow rights
    answer = scratch(id=str, rank=int, row=Any)         # a row of the answer, with its place
    write = scratch(id=str, write=Any)                  # a `Write` of an early call or a commit

    # --- rules

    first_failure = scratch(id=Key(str), reason=str)            # the failure that the client gets
    first_refusal = scratch(id=Key(str), refusal=(int, str))    # its rank and its reason
    evidence_list = scratch(id=Key(str), rows=Any)              # all rows for the first refusal

    now(time) <= clock(time)

    success(id_) <= (
        call(id_, _, _) & notin(refusal(id_, _, _)) & notin(failure(id_, _))
        & notin(postponement(id_, _))
    )
    answer_list(id_, collect((rank, row))) <= answer(id_, rank, row)
    result(id_, Result(OK, "", rows)) <= success(id_) & answer_list(id_, rows)
    result(id_, Result(OK, "", ())) <= success(id_) & notin(answer_list(id_, _))

    first_failure(id_, min_(reason)) <= failure(id_, reason)
    result(id_, Result(FAILED, reason, ())) <= first_failure(id_, reason)

    first_refusal(id_, min_((rank, reason))) <= refusal(id_, rank, reason) & notin(failure(id_, _))
    evidence_list(id_, collect(row)) <= first_refusal(id_, (_, reason)) & evidence(id_, reason, row)
    result(id_, Result(REFUSED, reason, rows)) <= (
        first_refusal(id_, (_, reason)) & evidence_list(id_, rows)
    )
    result(id_, Result(REFUSED, reason, ())) <= (
        first_refusal(id_, (_, reason)) & notin(evidence_list(id_, _))
    )

    result(id_, Result(RETRY, reason, ())) <= (
        postponement(id_, reason) & notin(refusal(id_, _, _)) & notin(failure(id_, _))
    )
