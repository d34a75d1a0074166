# CI replays fixed seeds. This workflow tries new ones every night, and prints the command that replays a failure.
name: Simulation

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  simulate:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        flags: ['--failover', '--failover --archive', '--swarm']
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: sh bin/setup
      - name: Run seeds that no earlier run has tried
        run: npm run simulate -- ${{ matrix.flags }} --from "$((100000000 + GITHUB_RUN_NUMBER * 10000))" --seeds 10000 --minutes 45
