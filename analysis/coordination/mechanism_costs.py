"""What each mechanism costs, and what it stops while nodes are down."""

from __future__ import annotations

from bloomish.analysis.coordination.plan import Price

PER_MARK = "2 * producers * consumers, for each channel; the rows themselves are acknowledged"


def rewrite_cost() -> Price:
    return Price(0, "none of its own", 0, "nothing")


def delivery_cost(rows: float) -> Price:
    stops = "nothing; rows for a node that is down wait for it"
    return Price(2 * rows, "each row, and its acknowledgement", 0.5, stops)


def queue_cost(follows_one_sender: bool = False) -> Price:
    stops = "only what a node that is down does itself"
    if follows_one_sender:
        stops = (
            "all writes, while the sender is down: there is no failover. A node that has lost its "
            "disk cannot be cured, because no log has the earlier rows"
        )
    return Price(0, "the order needs none", 0, stops)


def log_cost(nodes: int) -> Price:
    if nodes == 1:
        stops = "everything, while the one node is down"
        return Price(2, "2: submission and acknowledgement", 1, stops)
    affected = "everything that reads or writes this state"
    majority = nodes // 2 + 1
    stops = f"nothing, as long as {majority} of {nodes} nodes are up; with fewer, {affected}"
    if majority == nodes:
        stops = f"{affected}, as soon as one of the {nodes} nodes is down; a third node helps"
    formula = (
        "2 + 3(n - 1) for n nodes: submission and acknowledgement; accept, vote and decision for "
        "each other node"
    )
    return Price(2 + 3 * (nodes - 1), formula, 2, stops)


def output_dedup_cost(replicas: int, into_log_of: str = "") -> Price:
    if into_log_of:
        formula = "a command from each replica; the next tick's rows wait until the log has these"
        stops = f"nothing; while the log of {into_log_of} is down, the rows wait at the replicas"
        return Price(replicas, formula, 1, stops)
    formula = "one from each replica; each receiver adds at most two commands a second to the log"
    stops = "nothing; rows for a node that is down wait at the replicas, up to a limit"
    return Price(replicas, formula, 0.5, stops)


def slot_dedup_cost(replicas: int, *, is_limited: bool) -> Price:
    formula = "one from each replica that has the command, and its acknowledgement"
    stops = "nothing; rows for a node that is down wait at the replicas"
    if is_limited:
        stops += ", up to a limit"
    return Price(2 * replicas, formula, 0.5, stops)


def commit_cost(nodes: int) -> Price:
    formula = (
        "4n + 2 for n nodes: submission and answer; request, vote, decision and acknowledgement "
        "for each node"
    )
    stops = (
        "everything, while the coordinator is down; while another node is down, all transactions "
        "with a part for it, and those that wait for them"
    )
    return Price(4 * nodes + 2, formula, 2, stops)


def watermark_cost(pairs: int) -> Price:
    """`pairs` counts the pairs of a producer and a consumer."""
    stops = "all later windows, while a producer is down or inserts no watermark"
    return Price(2.0 * pairs, PER_MARK, 0.5 * bool(pairs), stops)


def time_order_cost(pairs: int) -> Price:
    stops = "all later rows, while a producer is down or inserts no watermark"
    return Price(2.0 * pairs, PER_MARK, 0.5 * bool(pairs), stops)


def rounds_cost(nodes: int) -> Price:
    formula = "2 * nodes * nodes; the rows themselves are acknowledged"
    return Price(2.0 * nodes * nodes, formula, 0.5, "all rounds, while one node is down")


def quiescence_cost(nodes: int) -> Price:
    formula = "2 * nodes * nodes; waves go on until one finds all nodes idle"
    return Price(2.0 * nodes * nodes, formula, 0.5, "the result, while one node is down")
