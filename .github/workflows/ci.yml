# Runs the stages of .ci/run as parallel jobs. That script installs what each stage needs.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stage:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # .ci/run expects root on Debian 12. Some tests make network namespaces of their own.
      image: rust:1.100-bookworm
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        stage: [check, quick, slow, hosted, versions]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests take earlier releases from the history
      - name: Trust the checkout, and add Rust's formatter and linter
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add rustfmt clippy
      # micromamba fetches Neovim, kubectl and Python, because Debian's versions are too old.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: bash .ci/run ${{ matrix.stage }}

  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - run: make demo
      - run: make test
        env:
          CI: "" # or the tests that only Linux can run would fail instead of being skipped
