"""Protocols and applications written in the language: one file each, each citing its source.

Protocols that stores depend on:

- `log/`: the replicated log.
- `serving/`: replicates and partitions services.
- `state/`: shared maps, locks and queues.
- `protocols/`: the failure detector, sharding, seals, watermarks and atomic commit.

Examples, which docs/reference/programs.md describes:

- Agreement: `paxos.py`, `multipaxos.py`, `election.py`, `two_phase_commit.py`, `paxos_commit.py`,
  `quorum.py`.
- Replicated data: `kvs.py`, `register.py`, `chain.py`, `backups.py`, `promotion.py`.
- Monotone programs and seals: `closure.py`, `shortest_path.py`, `cart.py`, `chat.py`,
  `seal.py`, `word_count.py`, `garbage.py`.
- Programs that need coordination: `bank.py`, `concatenation.py`, `first_come_lock.py`,
  `lock_server.py`, `user_names.py`, `sharded_names.py`.
- `services/`, `book/`, `dedalus/`, `maelstrom/`: services, the book's systems, Dedalus programs,
  and solutions of Maelstrom's workloads.
"""
