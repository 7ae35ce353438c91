# Runs the campaigns each night.  A night goes on with the cases that the last one has left.
name: Campaigns

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: campaigns

jobs:
  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    container:
      # .ci/run expects root on Debian 12. Some tests make network namespaces of their own.
      image: rust:1.100-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests take earlier releases from the history
      - name: Trust the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2 # for Python
        with:
          init-shell: none
      - uses: actions/cache/restore@v4
        with:
          path: build/campaign.txt
          key: campaign-${{ github.run_id }}
          restore-keys: campaign-
      - run: bash .ci/run campaign
        env:
          MINUTES: 300
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: build/campaign.txt
          key: campaign-${{ github.run_id }}
      - name: Offer the record for a commit
        uses: actions/upload-artifact@v4
        if: always()
        with:
          name: campaigns_passed
          path: tests/campaigns_passed.txt
