# Emulated machines are too slow for each change, so the tests under systemd, Docker and Kubernetes run every night.
name: Machines

on:
  schedule:
    - cron: '47 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: node:24-bookworm
      # The tests create namespaces and tap devices.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade begins with the previous release.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the emulator, Buildah, etcd and MinIO
        run: |
          apt-get update
          apt-get install -y --no-install-recommends qemu-system-x86 qemu-utils mmdebstrap e2fsprogs iproute2 openssh-client buildah etcd-server
          micromamba create -q -y -p /opt/minio -c conda-forge minio-server
          ln -s /opt/minio/bin/minio /usr/local/bin
      - run: npm run test:machines
