# The part that the install scripts of nodes and of the Redis gateway share: it checks and installs shiplog.tgz.
#
# Each package gets a directory in /opt/shiplog-releases, and /opt/shiplog is a link to one of them. A process keeps
# to the directory that it was started from, so nothing changes under it.
umask 022
PATH=$PATH:/usr/sbin:/sbin
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
home=/opt/shiplog
releases=/opt/shiplog-releases

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

# Makes the scratch directory $stage. It is in /opt, because /tmp may forbid programs.
begin() {
  [ "$(id -u)" = 0 ] || fail "run this as root"
  need systemctl flock
  mkdir -p /opt
  exec 9</opt
  flock -n 9 || fail "another install.sh runs on this machine: wait until it has ended"
  stage=$(mktemp -d /opt/.shiplog-install.XXXXXX)
  chmod 755 "$stage"
  on_trial=no previous='' aside=''
  trap finish EXIT
  trap 'exit 1' HUP INT PIPE TERM
}

finish() {
  set +e
  trap '' HUP INT PIPE TERM
  [ $on_trial = no ] || roll_back
  rm -rf "$stage"
}

need() {
  for tool; do
    command -v "$tool" >/dev/null || fail "$tool is missing: install it, and run this again"
  done
}

# Runs a command with systemd's PATH and none of root's variables, so that it fails where the unit would.
as_unit() {
  env -i PATH=$unit_path "$@"
}

is_older() {
  # sort puts a tilde before the end of a text, and so 1.0.0-rc1 before 1.0.0.
  ! printf '%s\n' "$2" "$1" | tr - '~' | sort -C -V
}

# Decides which program the machine will run, and sets $program to it. If that is the package, it is unpacked in
# $stage, and $release is its later directory.
choose_program() {
  program=$home/bin/shiplog release='' version='' installed=''
  if [ ! -e shiplog.tgz ]; then
    [ -e $program ] || fail "$program is missing: run 'shiplog init --package FILE', or install Shiplog there"
    return
  fi
  need tar gzip
  directory=$releases/$(sha256sum shiplog.tgz | cut -c 1-16)
  if [ "$(readlink $home)" = "$directory" ] && [ -e $program ]; then return; fi

  unpack_package
  installed=$(as_unit $program --version 2>/dev/null) || installed=
  if [ -n "$installed" ] && [ "$use_package" = no ] && ! is_older "$installed" "$version"; then
    echo "Kept Shiplog $installed, because the package ($version) is not newer. --use-package installs it."
    version=$installed
    return
  fi
  if [ ! -L $home ] && mountpoint -q $home; then
    fail "$home is a mount point, so $version can't take its place: mount it at $releases"
  fi
  if [ "${unpacked##*/}" = package ]; then stage_npm_package; else stage_bundle; fi
  program=$stage/release/bin/shiplog release=$directory
  as_unit "$program" --version >/dev/null || fail "Shiplog $version does not run on this machine"
}

unpack_package() {
  mkdir "$stage/package"
  tar -xzf shiplog.tgz -C "$stage/package" --no-same-owner --no-same-permissions ||
    fail "shiplog.tgz is damaged, or /opt is full: copy the folder again, or make room"
  set -- "$stage"/package/*
  unpacked=$1
  [ $# = 1 ] && [ -e "$1/bin/shiplog" ] && [ -e "$1/package.json" ] || fail "shiplog.tgz is no package of Shiplog"
  version=$(sed -n 's/^  "version": "\(.*\)".*/\1/p' "$1/package.json")
}

stage_bundle() {
  architecture=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/; s/ppc64le/ppc64/')
  [ "${unpacked##*-}" = "$architecture" ] ||
    fail "the bundle is for ${unpacked##*-}, but this machine is $architecture: make the bundle on such a machine"
  mv "$unpacked" "$stage/release"
}

stage_npm_package() {
  needed=$(sed -n 's/.*"node": ">=\([0-9.]*\)".*/\1/p' "$unpacked/package.json")
  found=$(as_unit node --version 2>/dev/null) || found=
  if [ -z "$found" ] || is_older "${found#v}" "$needed"; then
    fail "npm's package needs Node.js $needed or newer, but this machine has ${found:-none}:" \
      "give 'shiplog init --package' the bundle, which brings its own"
  fi
  need npm
  npm install --global --prefix "$stage/release" ./shiplog.tgz
}

# Returns true if $unit runs, but not the chosen program. Another unit's script may have installed that already.
runs_other_program() {
  [ -n "$release" ] || { [ -L $home ] && [ -e shiplog.tgz ]; } || return 1
  systemctl is-active --quiet "$unit" || return 1
  [ -n "$release" ] || ! grep -qsF "$(readlink -f $home)/" "/proc/$(main_pid)/cmdline"
}

main_pid() {
  systemctl show --property MainPID --value "$unit"
}

# From here until end_trial, any end of the script brings back the old program and the named files.
begin_trial() {
  mkdir -m 700 "$stage/backup"
  for path; do
    [ ! -e "$path" ] || printf '%s\n' "${path#/}"
  done | tar -cf "$stage/backup/files.tar" -C / -T -
  on_trial=yes
}

# A script redefines this function if roll_back has more to undo than files.
before_old_start() {
  :
}

roll_back() {
  systemctl stop "$unit"
  if [ -n "$aside" ]; then
    rm -f $home && mv -T "$aside" $home
  elif [ -n "$previous" ]; then
    link_home "$previous"
  fi
  tar -xf "$stage/backup/files.tar" -C /
  systemctl daemon-reload
  before_old_start
  if systemctl start "$unit"; then outcome='runs again'; else outcome='does not start either'; fi
  echo "install.sh: went back to Shiplog $(as_unit $home/bin/shiplog --version), which $outcome." >&2
}

# Removes all releases but the new one, the one before it, and those that a process still runs.
end_trial() {
  on_trial=no
  [ -n "$previous" ] || return 0
  [ -z "$aside" ] || echo "The former program is now in $aside."
  for directory in "$releases"/*; do
    [ "$directory" != "$release" ] && [ "$directory" != "$previous" ] || continue
    # As an argument, the pattern would be found in grep's own command line.
    echo "$directory/" | grep -qsFf - /proc/[0-9]*/cmdline || rm -rf "$directory"
  done
}

install_program() {
  if [ -n "$release" ]; then
    mkdir -p $releases
    [ -e "$release" ] || mv -T "$stage/release" "$release"
    sync -f "$release"
    if [ -L $home ]; then
      previous=$(readlink $home)
    elif [ -e $home ]; then
      # This directory may be a checkout with files of the operator, so end_trial must not reach it.
      aside=$(mktemp -d $home.old-XXXX)
      mv -T $home "$aside"
      previous=$aside
    fi
    link_home "$release"
  fi
  program=$home/bin/shiplog
  [ -e /usr/local/bin/shiplog ] || ln -sf $program /usr/local/bin/shiplog
}

link_home() {
  ln -sfn "$1" "$stage/link"
  mv -T "$stage/link" $home
}
