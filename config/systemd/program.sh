# The install scripts of nodes and of the Redis gateway share these functions, which check and install shiplog.tgz.
#
# Each package gets a directory in /opt/shiplog-releases, and /opt/shiplog is a link to one of them. A process keeps
# using the directory that it was started from, so an upgrade does not change the files of a running program.
. ./durable.sh
. ./trial.sh

umask 022
PATH=$PATH:/usr/sbin:/sbin
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
home=/opt/shiplog
releases=/opt/shiplog-releases
command_link=/usr/local/bin/shiplog
units=/etc/systemd/system
# This drop-in holds one unit on an earlier release. It sorts first, so that the operator's own ExecStart= wins.
pin_name=00-release.conf
# This drop-in keeps the password of `shiplog init` from a gateway whose clients don't send it.
no_password=$units/shiplog-redis.service.d/00-no-password.conf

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
  if ! flock -n 9; then
    echo "Waiting for another install script on this machine."
    flock -w 3600 9 || fail "another install script has been running on this machine for an hour"
  fi
  # A script that lost power has left its directory behind.
  rm -rf /opt/.shiplog-install.*
  stage=$(mktemp -d /opt/.shiplog-install.XXXXXX)
  chmod 755 "$stage"
  on_trial=no previous='' aside='' running=''
  trap finish EXIT
  trap 'exit 1' HUP INT PIPE TERM
}

finish() {
  set +e
  trap '' HUP INT PIPE TERM
  if [ $on_trial = yes ] && can_roll_back; then roll_back; fi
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
    [ -e $program ] || fail "$program is missing: run 'shiplog init upgrade FILE', or install Shiplog there"
    return
  fi
  need tar gzip
  choose_package
  directory=$releases/$(sha256sum $package | cut -c 1-16)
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

# Sets $package. The folders of a cluster with both processors have a bundle for each. A second bundle of another
# version is left over from an earlier copy of the folder.
choose_package() {
  architecture=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
  package=shiplog.tgz
  [ -e second-bundle.tgz ] || return 0
  top=$(top_folder shiplog.tgz)
  if [ "${top##*-}" != "$architecture" ] && [ "$(top_folder second-bundle.tgz)" = "${top%-*}-$architecture" ]; then
    package=second-bundle.tgz
  fi
}

top_folder() {
  tar -tzf "$1" 2>/dev/null | sed 's|^\./||; s|/.*||; q'
}

unpack_package() {
  mkdir "$stage/package"
  tar -xzf $package -C "$stage/package" --no-same-owner --no-same-permissions ||
    fail "$package is damaged, or /opt is full: copy the folder again, or make room"
  set -- "$stage"/package/*
  unpacked=$1
  [ $# = 1 ] && [ -e "$1/bin/shiplog" ] && [ -e "$1/package.json" ] || fail "$package is no package of Shiplog"
  version=$(sed -n 's/^  "version": "\(.*\)".*/\1/p' "$1/package.json")
}

stage_bundle() {
  [ "${unpacked##*-}" = "$architecture" ] ||
    fail "the bundle is for ${unpacked##*-}, but this machine is $architecture:" \
      "give 'shiplog init upgrade' a bundle for each processor of the cluster"
  mv "$unpacked" "$stage/release"
}

stage_npm_package() {
  needed=$(sed -n 's/.*"node": ">=\([0-9.]*\)".*/\1/p' "$unpacked/package.json")
  found=$(as_unit node --version 2>/dev/null) || found=
  if [ -z "$found" ] || is_older "${found#v}" "$needed"; then
    fail "npm's package needs Node.js $needed or newer, but this machine has ${found:-none}:" \
      "give 'shiplog init upgrade' the bundle, which brings its own"
  fi
  need npm
  npm install --global --prefix "$stage/release" ./shiplog.tgz
}

# Returns true if $unit runs, but not the chosen program. Another unit's script may have installed that already.
runs_other_program() {
  [ -n "$release" ] || { [ -L $home ] && [ -e shiplog.tgz ]; } || return 1
  systemctl is-active --quiet "$unit" || return 1
  [ -n "$release" ] || ! runs_from "$(readlink -f $home)" "$(main_pid)"
}

# Returns true if a process runs the program in the directory $1. $2 is its id, or a pattern of ids.
runs_from() {
  # grep reads the path from a pipe, or it would match its own command line. Only `maps` shows the new name of a moved directory.
  echo "$1/" | grep -qsFf - /proc/$2/cmdline /proc/$2/maps
}

main_pid() {
  systemctl show --property MainPID --value "$unit"
}

pin_file() {
  echo "$units/$unit.service.d/$pin_name"
}

# Removes all unused releases but the named ones.
prune_releases() {
  for directory in "$releases"/[0-9a-f]*; do
    case " $* " in *" $directory "*) ;; *) remove_unused_release "$directory" ;; esac
  done
}

# Removes the release $1, unless it is the current one, a process still runs it, or a unit is pinned to it.
remove_unused_release() {
  rm -rf "$1.partial"
  if [ ! -e "$1" ] || [ "$(readlink $home)" = "$1" ]; then return; fi
  if runs_from "$1" '[0-9]*' || grep -qsF "$1/" $units/*.d/$pin_name; then return; fi
  # A half-removed release must not keep its name, under which it would count as complete.
  mv -T "$1" "$1.partial"
  sync $releases
  rm -rf "$1.partial"
}

install_program() {
  keep_gateway_access
  if [ -n "$release" ]; then
    [ -e "$release" ] || store_release
    if [ -L $home ]; then
      previous=$(readlink $home)
    elif [ -e $home ]; then
      # This directory may be a checkout with files of the operator, so prune_releases must not reach it.
      directory=$(mktemp -d $home.old-XXXX)
      mv -T $home "$directory"
      aside=$directory previous=$directory
    fi
    link_home "$release"
  fi
  rm -f "$(pin_file)"
  program=$home/bin/shiplog
  [ -e $command_link ] || ln -sf $program $command_link
}

# Before a gateway first gets the unit with a password, this function keeps the access that its clients expect. A node's
# script calls it too, because an installed gateway runs the node's new program from its next start.
keep_gateway_access() {
  if [ -e $no_password ] || grep -qs PASSWORD_FLAGS $units/shiplog-redis.service; then return; fi
  own_access='^[^#;]*--(password-file[ =]|socket[ =]|no-password)'
  if grep -qsE "$own_access" "${no_password%/*}"/*.conf redis.env /etc/shiplog-client/redis.env; then
    variables=PASSWORD_FLAGS=
  elif [ -e $units/shiplog-redis.service ]; then
    # Earlier releases ignore the variable, but would refuse --no-password.
    variables='PASSWORD_FLAGS= SHIPLOG_NO_PASSWORD=true'
  else
    return 0
  fi
  back_up $no_password
  {
    echo '# This gateway was installed without the password in /etc/shiplog-client. Remove this file to require it.'
    printf '[Service]\nEnvironment=%s\n' "$variables"
  } >"$stage/no-password"
  install_file "$stage/no-password" $no_password -m 644
}

# A release gets its name only when all of it is on the disk.
store_release() {
  mkdir -p $releases
  rm -rf "$release.partial"
  mv -T "$stage/release" "$release.partial"
  sync -f $releases
  mv -T "$release.partial" "$release"
  sync $releases
}

link_home() {
  ln -sfn "$1" "$stage/link"
  mv -T "$stage/link" $home
  sync /opt
}
