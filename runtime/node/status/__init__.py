"""What a node says about itself, and what that means for the health of its cluster.

- `health.py`: judges a cluster by the statuses of its nodes.
- `http_endpoints.py`: serves /health, /ready, /rollout and /metrics.
- `rolling_restart.py`: says whether a supervisor may restart the next replica.
- `service_status.py`: the pending calls, timers, tasks and escrow rights of a service.
- `stuck_commit_findings.py`: the old locks and torn commits of a partitioned service, as text.
- `group_status.py`: what the members of groups say about their replicated nodes.
- `folder_status.py`: the data folder of a node, and which folders are deleted or swapped.
- `stream_frontiers.py`: the progress of streams, and who holds them back.
- `pipe_status.py`: the status of sources and sinks, as text.
- `dropped_rows_text.py`: the rows that a node has dropped, as text.
- `output_dedup_status.py`: the outboxes of deduplicated output, and the gaps of its receivers.
- `store_loading_progress.py`: tells a node that loads a large store from one that hangs.
- `web_certificates.py`: passes on that the certificate of a web server expires soon.
- `clock_status.py`: the clock of a node, the agreed time, and what is wrong with them.
- `clock_monitor.py`: compares the clock with those of the replicas.
- `memory_usage.py`: how close the process is to its memory limit.
- `memory_monitor.py`: checks that periodically, and tells the members of a shortage.
- `traffic_counters.py`: counts the calls of each operation, or the rows on each channel.
- `latency_histograms.py`: histograms of how long the node's work takes.
- `event_reporter.py`: counts and logs rare events, such as refused rows and repairs.
- `trace_recorder.py`: writes the trace of a running node.

To add a key to the status, declare it as `NotRequired` in `Status` of
`runtime/network/node_status.py`.  Fill it in `runtime/node/clients/admin_requests.py`.
"""
