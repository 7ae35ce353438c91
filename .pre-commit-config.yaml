# The quick part of `make check`, with the tools that `make check` has installed in .venv.
repos:
  - repo: local
    hooks:
      - id: ruff-format
        name: ruff format
        entry: .venv/bin/ruff format --force-exclude
        language: system
        types: [python]
      - id: ruff-check
        name: ruff check
        entry: .venv/bin/ruff check --force-exclude
        language: system
        types: [python]
      - id: cargo-fmt
        name: cargo fmt
        entry: cargo fmt --manifest-path runtime/engine/Cargo.toml
        language: system
        types: [rust]
        pass_filenames: false
