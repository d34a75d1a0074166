# All checks are in .ci/run, and the job `test` provides the machine that the script expects. Every night, for a
# release, and when started by hand, it adds the nightly suite. The job `macos` runs `npm test` as on a laptop, and `arm`
# as on a server.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '47 1 * * *'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      # Debian 12 with Node.js, npm and git. Steps run as root.
      image: node:24-bookworm
      # Tests mount file systems on loop devices and create network namespaces. The host's /dev shows new
      # loop devices, and an init process reaps the nodes that tests orphan.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
        with:
          # Upgrade tests run earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run ${{ (github.ref_type == 'tag' || contains(fromJSON('["schedule", "workflow_dispatch"]'), github.event_name)) && '--nightly' || '' }}

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      # Tests that need Linux or a missing program are skipped here, and listed at the end.
      - run: npm test

  arm:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      # Without CI, the tests that need root or a missing program are skipped, and listed at the end.
      - run: env -u CI npm test
      - run: npm test -- test/deployment/package/bundle.nightly.test.ts
