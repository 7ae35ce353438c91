"""The way of a request to its answer. Each request gets exactly one.

1. It waits until the base has what its token names. If its id is known, it gets the known answer.
2. A query runs on the view. So does a free call, which becomes pending if it succeeds.
   A call that may take long is tried here, too. If it exceeds a limit, it enters no log.
3. Any other call waits until the log has all calls that were pending here. Then it enters the log.
4. The replica answers when it applies the command.

Rules of the service may fail a tick. The runtime then finds the calls to blame, and inserts their
ranks into `skip`. For that, these rules never run in the tick in which their call arrives. And what
runs on the view is independent of what the log runs, so it cannot make the log skip a command.
"""

from typing import Any

from bloomish import (
    Address, Key, _, as_record, collect, const, count, each, either, index, input, max_,
    min_, notin, now, output, scratch, table, use, variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.draining import Draining
from bloomish.programs.serving.evaluation import Evaluation
from bloomish.programs.serving.functions import LARGEST, exceeds_a_limit, weight
from bloomish.programs.serving.pending import Bundles
from bloomish.programs.serving.records import (
    AUDIT, CALL, DECIDED, FAILED, FULL, LOST, OK, RETRY, UNKNOWN, Call, Command, Need, Ordered,
    Pending, Result, Token,
)

arguments, call, clock, cluster, end, entry, epoch, given, id_, kind, last, limit = variables(
    "arguments call clock cluster end entry epoch given id_ kind last limit"
)
looked, me, message, name, needs, number, offset, operation_, position, rank, request = variables(
    "looked me message name needs number offset operation_ position rank request"
)
result, rows, saw, sender, since, size_, start, time, token, write, writes = variables(
    "result rows saw sender since size_ start time token write writes"
)
seconds, until = variables("seconds until")

PATIENCE = 60.0
"""After this many seconds, no client waits for an answer any more."""
SESSION_PATIENCE = 5.0
"""For how many seconds a request waits for the free calls of another replica."""
DROWSY = 2.0
"""For how many seconds a replica turns requests away after a stall."""
MOST_PENDING = 100_000


class Requests(Draining):
    """Compiled rules derive `asked` from the inputs, and run the calls of `local` on the view."""

    asked = scratch(request=str, call=Call, token=Token)
    decide = input(request=str, session=Token, latest=bool)     # waits for the session's calls
    reply = output(request=str, result=Result, token=Token)
    skip = input(start=int, end=int)
    blame = input(rank=int, message=str)
    local = use(Evaluation)
    capacity = const(ids=int)                       # how many given keys are remembered
    may_take_long = const(operation=str)            # it has a function, or an unbounded join
    tried_first = scratch(operation=str)            # its calls have a trial before they are logged

    tried_first(name) <= may_take_long(name) & Base.operations(name, kind, _) & (kind != "query")
    asked(request, Call(request, DECIDED, (), False, False), token) <= decide(request, token, _)

    # --- a request may have lain unread while this process stood still. Meanwhile its client may
    # --- have retried it elsewhere, and the log may have forgotten the id

    woken = table(one=Key(int), time=float)         # when the last stall ended
    stalled = scratch(yes=bool)
    heard_in_time = scratch(request=str, call=Call, token=Token)

    woken(0, now()) <+- (
        Base.order.log.detector.beat(_) & Clocks.awake(_, time) & (now() - time > PATIENCE)
    )
    woken(0, time) <- (
        Base.order.log.detector.beat(_) & woken(0, time)
        & either(now() > time + DROWSY, now() < time)
    )
    stalled(True) <= asked(_, _, _) & Clocks.awake(_, time) & (now() - time > PATIENCE)
    stalled(True) <= asked(_, _, _) & woken(_, _)
    heard_in_time(request, call, token) <= asked(request, call, token) & notin(stalled(_))

    # --- 1. wait for the token

    staged = scratch(request=str, call=Call, cluster=str, position=int, since=float)
    held = table(request=str, call=Call, cluster=str, position=int, since=float)
    needed = table(request=str, sender=Address, number=int)
    looking = scratch(request=str, call=Call, cluster=str, position=int, since=float)
    need = scratch(request=str, sender=Address, number=int)
    met = scratch(sender=Address, number=int)
    lacking = scratch(request=str, sender=Address, number=int)
    behind = scratch(request=str)
    patient = scratch(request=str)                  # it needs all replicas, however long that takes
    ready = scratch(request=str, call=Call)
    foreign = scratch(request=str)
    missing = scratch(request=Key(str), needs=Any)
    dropped = scratch(request=str, result=Result)

    looking(request, call, token.cluster, token.position, now()) <= (
        heard_in_time(request, call, token) & Base.operations(call.operation, kind, False)
        & (kind != "query") & notin(tried_first(call.operation))
    )
    staged(request, call, token.cluster, token.position, now()) <+ (
        heard_in_time(request, call, token) & tried_first(call.operation)
    )
    staged(request, call, token.cluster, token.position, now()) <+ (
        heard_in_time(request, call, token) & Base.operations(call.operation, kind, given)
        & either(given == True, kind == "query")
    )
    looking <= staged
    looking <= held

    need(request, sender, as_record(entry, Need).number) <= (
        heard_in_time(request, call, token) & each(entry, token.needs) & Base.order.sender(me)
        & (sender == as_record(entry, Need).sender)
        & either(sender != me, call.operation == DECIDED)
    )
    need(request, me, number) <= (      # a trial reads the base, which must have the pending calls
        heard_in_time(request, call, _) & tried_first(call.operation) & Bundles.ahead(_)
        & Base.operations(call.operation, _, False) & Base.order.sender(me)
        & Bundles.last_number(number)
    )
    need <= needed
    met(sender, number) <= (
        need(_, sender, number) & Base.senders(sender, _, last) & (last >= number)
    )
    lacking(request, sender, number) <= need(request, sender, number) & notin(met(sender, number))
    needed(request, sender, number) <+ lacking(request, sender, number) & notin(dropped(request, _))
    needed(request, sender, number) <- needed(request, sender, number) & met(sender, number)
    needed(request, sender, number) <- needed(request, sender, number) & dropped(request, _)

    foreign(request) <= (
        looking(request, _, cluster, position, _) & (position > 0) & Bundles.serves(_)
        & notin(Base.order.log.identity(cluster)) & notin(Base.order.log.known_as(cluster))
    )
    behind(request) <= lacking(request, _, _)
    behind(request) <= (
        looking(request, _, _, position, _) & Base.order.log.applied(last) & (last < position)
    )
    ready(request, call) <= (
        looking(request, call, _, _, _) & Bundles.serves(_) & notin(behind(request))
        & notin(foreign(request))
    )
    held(request, call, cluster, position, since) <+ (
        looking(request, call, cluster, position, since) & notin(ready(request, _))
        & notin(dropped(request, _))
    )
    held(request, call, cluster, position, since) <- (
        held(request, call, cluster, position, since) & ready(request, _)
    )
    held(request, call, cluster, position, since) <- (
        held(request, call, cluster, position, since) & dropped(request, _)
    )

    missing(request, collect(Need(sender, number))) <= (
        Base.order.log.detector.beat(_) & held(request, _, _, _, since) & Clocks.hears_majority(_)
        & (now() - since > SESSION_PATIENCE) & lacking(request, sender, number)
        & notin(Base.order.sender(sender)) & notin(patient(request)) & notin(foreign(request))
    )
    dropped(request, Result(LOST, "the session belongs to another cluster", ())) <= foreign(request)
    dropped(request, Result(LOST, "no reachable replica has the session's calls", needs)) <= (
        missing(request, needs)
    )
    dropped(request, Result(RETRY, "this replica has not caught up with the session", ())) <= (
        Base.order.log.detector.beat(_) & held(request, _, _, _, since) & (now() - since > PATIENCE)
        & notin(ready(request, _)) & notin(missing(request, _)) & notin(foreign(request))
    )

    # --- the id may be known

    asking = scratch(request=str, call=Call)
    querying = scratch(request=str, call=Call)
    known = scratch(request=str, result=Result)
    given_keys = scratch(count=int)
    turned_away = scratch(request=str)
    fresh = scratch(request=str, call=Call)

    querying(request, call) <= ready(request, call) & Base.operations(call.operation, "query", _)
    asking(request, call) <= ready(request, call) & notin(querying(request, _))
    known(request, result) <= asking(request, call) & Base.answers(call.id, result, _, _, _)
    known(request, Result(OK, "", entry.rows)) <= (
        asking(request, call) & Bundles.live(_, call.id, _, _, entry)
    )
    given_keys(count()) <= Base.answers(id_, _, True, _, _) & notin(Base.task_results(id_))
    turned_away(request) <= (
        asking(request, call) & (call.given == True) & notin(known(request, _))
        & Base.operations(call.operation, "operation", _) & given_keys(number)
        & capacity(limit) & (number >= limit)
    )
    fresh(request, call) <= (
        asking(request, call) & notin(known(request, _)) & notin(turned_away(request))
    )

    # --- 2. on the view

    queued = table(id=Key(str), call=Call, looked=int, behind=int, since=float)
    submitted = table(id=Key(str), clock=float)
    crowded = scratch(yes=bool)                     # too many calls are pending
    early = scratch(id=Key(str), call=Call)
    trying = scratch(id=str, operation=str, arguments=Any)
    candidate = scratch(rank=int, id=str)
    skipped = scratch(id=str)
    why = scratch(id=str, message=str)
    trial = scratch(request=str, call=Call)         # the call runs only to see whether it ends
    excess = scratch(id=str, message=str)           # what has run under the id exceeds a limit
    stopped_call = scratch(id=str, message=str)     # the call fails, and must not enter the log

    crowded(True) <= Bundles.pending_count(number) & (number >= MOST_PENDING)
    early(call.id, max_(call)) <= (
        fresh(_, call) & Base.operations(call.operation, _, True) & Draining.early_allowed(_)
        & either(call.given == True, call.retry == False)
        & notin(queued(call.id, _, _, _, _)) & notin(submitted(call.id, _))
        & notin(crowded(_))
    )
    trying(id_, call.operation, call.arguments) <= early(id_, call)
    trying(request, call.operation, call.arguments) <= querying(request, call)
    trial(request, call) <= (
        fresh(request, call) & tried_first(call.operation) & notin(early(call.id, _))
        & notin(queued(call.id, _, _, _, _)) & notin(submitted(call.id, _))
    )
    trying(request, call.operation, call.arguments) <= trial(request, call)
    trying(AUDIT, AUDIT, ()) <= Draining.auditing(_)
    candidate(index(id_), id_) <= skip(_, _) & trying(id_, _, _)
    skipped(id_) <= candidate(rank, id_) & skip(start, end) & (start <= rank) & (rank < end)
    why(id_, message) <= blame(rank, message) & candidate(rank, id_)
    excess(id_, message) <= why(id_, message) & exceeds_a_limit(message)
    excess(id_, "a rule has failed") <= trial(id_, _) & skipped(id_) & notin(why(id_, _))
    stopped_call(id_, message) <= excess(id_, message) & early(id_, _)
    stopped_call(call.id, message) <= excess(request, message) & trial(request, call)
    local.call(id_, operation_, arguments) <= (
        trying(id_, operation_, arguments) & notin(skipped(id_))
    )
    local.clock(now() + offset - seconds) <= (
        trying(_, _, _) & Clocks.correction(offset) & Base.set_back(seconds)
    )
    local.clock(time - seconds) <= trying(_, _, _) & Base.agreed(time) & Base.set_back(seconds)

    Draining.legal(epoch) <+ Draining.auditing(epoch) & local.succeeded(AUDIT)

    written = scratch(id=Key(str), writes=Any)
    effect = scratch(id=str, rows=Any, writes=Any)
    accepted = scratch(id=str, size=int, rows=Any, writes=Any)
    numbered = scratch(rank=int, id=str)
    newest = scratch(number=int)

    written(id_, collect(write)) <= local.write(id_, write)
    effect(id_, result.rows, writes) <= (
        early(id_, _) & local.succeeded(id_) & local.result(id_, result) & written(id_, writes)
    )
    effect(id_, result.rows, ()) <= (
        early(id_, _) & local.succeeded(id_) & local.result(id_, result) & notin(written(id_, _))
    )
    accepted(id_, size_, rows, writes) <= (
        effect(id_, rows, writes) & (size_ == weight((rows, writes))) & (size_ <= LARGEST)
    )
    numbered(index(id_), id_) <= accepted(id_, _, _, _)
    Bundles.pending(
        me, number, id_, name, saw, size_, Pending(number, id_, call.given, time, rows, writes)
    ) <+ (
        numbered(rank, id_) & accepted(id_, size_, rows, writes) & early(id_, call)
        & Bundles.numbered_up_to(last) & (number == last + rank + 1) & Base.order.sender(me)
        & Base.version(name) & Base.order.log.applied(saw) & local.now(time)
    )
    newest(max_(last + rank + 1)) <= numbered(rank, _) & Bundles.numbered_up_to(last)
    Bundles.numbers(me, number) <+ newest(number) & Base.order.sender(me)

    # --- 3. into the log. A call has at most one command under way

    askers = table(request=str, id=str, since=float)
    joining = scratch(request=str, id=str)
    arriving = scratch(id=Key(str), call=Call)
    lined_up = scratch(id=str, call=Call, looked=int, behind=int, since=float)
    submitting = scratch(id=str, call=Call, looked=int, clock=float)
    leaves_queue = scratch(id=str)

    joining(request, call.id) <= (
        fresh(request, call) & notin(accepted(call.id, _, _, _)) & notin(stopped_call(call.id, _))
    )
    arriving(call.id, max_(call)) <= (
        fresh(_, call) & notin(accepted(call.id, _, _, _)) & notin(stopped_call(call.id, _))
        & notin(queued(call.id, _, _, _, _)) & notin(submitted(call.id, _))
    )
    lined_up(id_, call, looked, last, now()) <= (
        arriving(id_, call) & Base.order.log.applied(looked) & Bundles.last_number(last)
    )
    lined_up <= queued
    submitting(id_, call, looked, now() + offset) <= (
        lined_up(id_, call, looked, last, since) & Bundles.in_log(_, number) & (number >= last)
        & notin(Base.answers(id_, _, _, _, _)) & (now() - since <= PATIENCE)
        & Clocks.confirmed(offset, until) & (now() <= until)
    )
    Base.order.submit(Command(CALL, name, me, clock, Ordered(call, looked))) <= (
        submitting(_, call, looked, clock) & Base.version(name) & Base.order.sender(me)
    )
    submitted(id_, clock) <+ submitting(id_, _, _, clock)

    leaves_queue(id_) <= submitting(id_, _, _, _)
    leaves_queue(id_) <= queued(id_, _, _, _, _) & Base.answers(id_, _, _, _, _)
    leaves_queue(id_) <= (
        Base.order.log.detector.beat(_) & queued(id_, _, _, _, since) & (now() - since > PATIENCE)
    )
    queued(id_, call, looked, last, since) <+ (
        arriving(id_, _) & lined_up(id_, call, looked, last, since) & notin(leaves_queue(id_))
    )
    queued(id_, call, looked, last, since) <- (
        leaves_queue(id_) & queued(id_, call, looked, last, since)
    )

    # --- 4. out of the log. A snapshot may swallow the command, and its result is then unknown

    returned = scratch(id=str)
    waiting = scratch(request=str, id=str, since=float)     # for a command that has returned
    remembered = scratch(request=str, result=Result)
    settled = scratch(request=str, result=Result)
    unsettled = scratch(request=str)
    finished = scratch(request=str)

    returned(call.id) <= (
        Base.delivered(me, clock, call, _, _, _) & Base.order.sender(me) & submitted(call.id, clock)
    )
    submitted(id_, clock) <- returned(id_) & submitted(id_, clock)
    submitted(id_, clock) <- Base.order.installed(_, _) & submitted(id_, clock)

    waiting(request, id_, since) <= returned(id_) & askers(request, id_, since)
    waiting(request, id_, now()) <= returned(id_) & joining(request, id_)
    remembered(request, result) <= askers(request, id_, _) & Base.answers(id_, result, _, _, _)
    settled(request, min_(result)) <= (
        waiting(request, id_, _) & Base.decided(id_, result) & notin(Base.answers(id_, _, _, _, _))
    )
    unsettled(request) <= (
        Base.order.log.detector.beat(_) & askers(request, id_, _) & notin(remembered(request, _))
        & notin(submitted(id_, _)) & notin(queued(id_, _, _, _, _)) & notin(arriving(id_, _))
    )
    unsettled(request) <= (
        Base.order.log.detector.beat(_) & askers(request, _, since) & (now() - since > PATIENCE)
        & notin(remembered(request, _)) & notin(settled(request, _))
    )
    finished(request) <= remembered(request, _)
    finished(request) <= settled(request, _)
    finished(request) <= unsettled(request)
    askers(request, id_, now()) <+ joining(request, id_) & notin(finished(request))
    askers(request, id_, since) <- finished(request) & askers(request, id_, since)

    # --- answers. Those from the view depend on this replica's pending calls

    viewed = scratch(request=str, result=Result)
    own = scratch(needs=Any)
    replying = scratch(request=str, result=Result, position=int, needs=Any)
    internal = scratch(request=str)                 # no client gets the answer

    viewed(request, Result(RETRY, "this replica has stood still", ())) <= (
        stalled(_) & asked(request, _, _)
    )
    viewed <= dropped
    viewed <= known
    viewed <= remembered
    viewed(request, Result(FULL, "", ())) <= turned_away(request)
    viewed(request, Result(UNKNOWN, "the result of the command is unknown", ())) <= (
        unsettled(request)
    )
    viewed(request, Result(OK, "", rows)) <= fresh(request, call) & accepted(call.id, _, rows, _)
    viewed(request, min_(Result(FAILED, message, ()))) <= (
        fresh(request, call) & stopped_call(call.id, message)
    )
    viewed(request, result) <= querying(request, _) & local.result(request, result)
    viewed(request, Result(FAILED, message, ())) <= querying(request, _) & why(request, message)
    viewed(request, Result(FAILED, "a rule has failed", ())) <= (
        querying(request, _) & skipped(request) & notin(why(request, _))
    )

    own((Need(me, number),)) <= newest(number) & Base.order.sender(me)
    own((Need(me, number),)) <= (
        viewed(_, _) & notin(newest(_)) & Bundles.ahead(_) & Bundles.last_number(number)
        & Base.order.sender(me)
    )
    own(()) <= viewed(_, _) & notin(newest(_)) & notin(Bundles.ahead(_))
    replying(request, result, position, needs) <= (
        viewed(request, result) & own(needs) & Base.order.log.applied(position)
    )
    replying(request, result, position, ()) <= settled(request, result) & Base.after(position)
    reply(request, result, Token(cluster, position, needs)) <= (
        replying(request, result, position, needs) & notin(internal(request))
        & Base.order.log.known_as(cluster)
    )
