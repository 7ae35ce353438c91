"""The parts of a log's replica: members, snapshots, checksums, repairs, stalls and versions."""
