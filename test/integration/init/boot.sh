#!/bin/sh
# The first process of a test's machine, in new mount, network and PID namespaces (site.ts). It gives the machine
# its own /etc, /usr, /opt, /var, /run and /root, so that an installation changes nothing outside of DISK and LAYERS.
#
#   boot.sh DISK LAYERS CACHE CHECKOUT PLACE_OF_CHECKOUT PROGRAM
set -eu
disk=$1 layers=$2 cache=$3 checkout=$4 place=$5 program=$6

# Shows the directory $1 at $2, and keeps all changes in LAYERS.
overlay() {
  mkdir -p "$layers$2.upper" "$layers$2.work" "$2"
  mount -t overlay -o "lowerdir=$1,upperdir=$layers$2.upper,workdir=$layers$2.work" overlay "$2"
}

umask 022
for directory in /etc /usr /opt; do overlay $directory $directory; done
install -m 755 "$(dirname "$0")/systemctl.py" /usr/bin/systemctl
overlay "$checkout" "$place"
# The test runner may have bundled the program, which then starts faster.
mount --bind -o ro "$program/lib/cli" "$place/lib/cli"

mkdir -p "$disk/root" "$disk/var/lib" "$disk/var/log" "$disk/var/cache/node"
mount --bind "$cache" "$disk/var/cache/node"
mount --rbind "$disk/var" /var
mount --bind "$disk/root" /root
mount -t tmpfs -o mode=755 tmpfs /run

echo booted
# The machine runs until the test closes this input, or ends.
exec cat
