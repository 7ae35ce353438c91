"""What a replica of a log needs: members, snapshots, checksums, repairs, stalls and versions."""
