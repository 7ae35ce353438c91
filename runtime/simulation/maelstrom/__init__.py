"""Makes a program a node of Maelstrom, which tests distributed programs with simulated clients.

Maelstrom (Jepsen) starts every node as a process.  The nodes read messages from standard input and
write messages to standard output, one JSON object per line.  Maelstrom carries them, delays them,
and cuts the network.  Its clients send requests, and it checks their answers.

`workload_run.py` also tests a program as Maelstrom does, in this process and in virtual time.
Maelstrom needs Java and takes a minute for each test.  This takes a second.  It has the same
workloads, and its checks demand the same.
"""
