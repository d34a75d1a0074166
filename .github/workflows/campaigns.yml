# The full rounds of the fault campaigns take about five hours on two cores, so they run every night, in parts.
# A job may take six hours at most. Each of these is meant to take about one.
name: Campaigns

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  campaigns:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        # A test checks that each campaign is listed once.
        only:
          - in-turn,kill-primary,kill-replica,kill-recovery
          - power-cut,power-cut-xfs,power-cut-btrfs,power-cut-steps
          - sync-order,io-error,disk-full,early-streaming,short-write,read-only,too-many-files,damage
          - long-absence,failover-ack-1,failover-ack-local,failover-ack-step,chaos,chaos-ack-step
          - auto-failover-2,auto-failover-3,gateway,switchover-storm,bit-flips
          - network-packets,network-bytes,pause,slow-disk,slow-reader,clock
          - fuzz
          - endurance
    container:
      image: node:24-bookworm
      # The campaigns mount file systems on loop devices and create network namespaces. The host's /dev shows
      # new loop devices, and an init process reaps orphaned nodes.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The campaign `gateway` takes the last two releases from the history.
          fetch-depth: 0
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory '*'
      - name: Install the programs that cause the faults
        run: |
          apt-get update
          apt-get install -y --no-install-recommends strace e2fsprogs xfsprogs btrfs-progs iproute2 nftables etcd-server
      - run: sh bin/setup
      - run: npm run torture -- --only ${{ matrix.only }}
      - name: Keep the logs of the clusters that failed
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}
          path: /tmp/shiplog-torture-failed-*/*.log
