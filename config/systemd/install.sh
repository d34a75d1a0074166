#!/bin/sh
# Installs and starts the node that `shiplog init` has prepared in this folder. Run it as root on that node's machine:
#
#   sh install.sh [--replace] [--use-package] [--wait SECONDS]
#
# A later run installs what `shiplog init` has changed since. Only a newer package restarts the node: the script waits
# until the cluster is ready, lets a primary hand over, and goes back to the old version if the new one does not start.
#
#   --replace       also overwrites the key, and the configuration, tokens and credentials that were changed here
#   --use-package   installs the package even if it is not newer
#   --wait          limits each wait for the cluster (default: 120)
set -eu
CDPATH='' cd -- "$(dirname -- "$0")"
. ./program.sh

main() {
  read_arguments "$@"
  begin
  read_folder

  need systemd-sysusers runuser
  check_identity
  check_restore
  choose_files
  choose_program
  check_configuration
  if has_account && [ -e "$archive" ]; then check_archive; fi

  # Up to here, the machine is as it was.
  [ $restores = no ] || prepare_restore
  if runs_other_program; then upgrade; else install_and_start; fi
  record_changes
  echo "$PWD holds secrets, and this machine no longer needs it."
}

read_arguments() {
  replace=no use_package=no wait_s=120
  while [ $# -gt 0 ]; do
    case $1 in
      --replace) replace=yes ;;
      --use-package) use_package=yes ;;
      --wait)
        case ${2-} in '' | *[!0-9]*) fail "expected a number of seconds after --wait" ;; esac
        wait_s=$2
        shift
        ;;
      *) fail "expected no argument, or --replace, --use-package or --wait SECONDS" ;;
    esac
    shift
  done
}

read_folder() {
  set -- *.json
  [ $# = 1 ] && [ -e "$1" ] && [ -e init.conf ] || fail "$PWD is not a machine's folder as 'shiplog init' writes it"
  name=${1%.json}
  for file in shiplog@.service shiplog.sysusers.conf; do
    [ -e $file ] || fail "$PWD/$file is missing: copy the folder again"
  done
  unit=shiplog@$name
  configuration=/etc/shiplog/$name.json
  installed_changes=/etc/shiplog/$name.changes
  drop_in=/etc/systemd/system/$unit.service.d/init.conf
  archive=$(sed -n 's/^ReadWritePaths=-//p' init.conf)
}

# Returns true if the machine has the file with another content, and may not lose it.
differs() {
  [ "$replace" = no ] && [ -e "/etc/shiplog/$1" ] && ! cmp -s "$1" "/etc/shiplog/$1"
}

check_identity() {
  for file in ca.pem "$name.key"; do
    if differs "$file"; then
      fail "this machine has another /etc/shiplog/$file, perhaps of another cluster; --replace overwrites it"
    fi
  done
}

# A folder from `shiplog init --restore` has to replace the configuration of an earlier installation.
check_restore() {
  restores=no outdated=
  restored_id=$(sed -n 's/^ *"newClusterId": "\(.*\)".*/\1/p' "$name.json")
  data=$(sed -n 's/^ *"dataDir": "\(.*\)".*/\1/p' "$name.json")
  if [ -z "$restored_id" ] || grep -qs "$restored_id" "$data/CURRENT"; then return; fi
  [ ! -e "$data/CURRENT" ] ||
    fail "this folder restores a cluster, but $data holds the data of another one. To give that up, run" \
      "'systemctl stop $unit && mv -T $data $data.old', and this script again"
  restores=yes
  if [ -e "$configuration" ] && ! grep -q "$restored_id" "$configuration"; then outdated=$name.json; fi
}

prepare_restore() {
  if [ -n "$outdated" ]; then
    [ ! -e "$drop_in" ] || systemctl stop "$unit"
    mv "$configuration" "$configuration.old"
    echo "The former configuration is now $configuration.old."
  fi
  echo "The first node restores the data once all nodes run. 'journalctl -u $unit' says what this one does."
}

# Sets $files to those that the machine takes from this folder. The file `changes` has a line for each change by
# `shiplog init`, with the checksum of the content before. So a file with such a checksum holds no edit of the operator.
choose_files() {
  files=
  for file in ca.pem "$name.key" "$name.pem" "$name.json" tokens aws-credentials bucket-ca.pem \
    arbiter-credentials arbiter-ca.pem arbiter.client.pem arbiter.client.key; do
    [ -e "$file" ] || continue
    if [ "$file" != "$name.pem" ] && [ "$file" != "$outdated" ] && differs "$file"; then
      if ! has_new_changes " $file required"; then
        echo "Kept /etc/shiplog/$file, which differs from the file in this folder. --replace overwrites it."
        continue
      fi
      grep -q "^$(sha256sum <"/etc/shiplog/$file" | cut -c 1-64) " changes ||
        fail "'shiplog init' has changed $file, but /etc/shiplog/$file was edited, too. Make those edits in the" \
          "cluster's folder if you want to keep them, copy it again, and run this with --replace"
    fi
    files="$files $file"
  done
}

# Returns true if this folder lists more changes with the text $1 than the machine has installed.
has_new_changes() {
  [ "$(grep -sF "$1" changes | wc -l)" -gt "$(grep -sF "$1" "$installed_changes" | wc -l)" ]
}

record_changes() {
  [ $replace = no ] || rm -f "$installed_changes"
  if has_new_changes ''; then install -m 600 changes "$installed_changes"; fi
}

has_account() {
  id shiplog >/dev/null 2>&1
}

# Lets the chosen program check a preview of /etc/shiplog, as the node's account if that exists yet.
check_configuration() {
  if has_account; then account=shiplog; else account=root; fi
  preview=$stage/etc
  install -d -m 750 -g $account "$preview"
  for file in $files; do install -m 640 -g $account "$file" "$preview"; done
  [ ! -e /etc/shiplog ] || find /etc/shiplog/ -mindepth 1 -maxdepth 1 | while read -r path; do
    [ -e "$preview/${path##*/}" ] || ln -s "$path" "$preview"
  done
  # sed replaces a link by a file, and leaves the link's target alone.
  sed -i "s|\"/etc/shiplog/|\"$preview/|g" "$preview/$name.json"
  status=0
  said=$(cd / && as_unit runuser -u $account -- "$program" config check "$preview/$name.json" 2>&1 >/dev/null) || status=$?
  printf '%s\n' "$said" | sed "s|$preview|/etc/shiplog|g" >&2
  [ $status = 0 ] || exit $status
}

check_archive() {
  runuser -u shiplog -- test -w "$archive" ||
    fail "shiplog can't write to $archive: make it the owner, with the same user id on all nodes (here $(id -u shiplog))"
}

upgrade() {
  # The newer of the two programs talks to the cluster, because the older one may not know how.
  if is_older "$version" "$installed"; then guide=$home/bin/shiplog; else guide=$program; fi
  "$guide" init --before-restart "$configuration" --wait "$wait_s" ||
    fail "nothing was installed. To upgrade although writes may fail, run 'systemctl stop $unit' first"

  begin_trial /etc/shiplog/* /etc/systemd/system/shiplog@.service "$drop_in"
  systemctl stop "$unit"
  install_all
  systemctl start "$unit" || fail "$unit did not start: see 'journalctl -u $unit'"
  pid=$(main_pid)
  if is_older "$version" "$installed"; then guide=$previous/bin/shiplog; else guide=$program; fi
  if "$guide" init --after-restart "$configuration" --wait "$wait_s"; then is_ready=yes; else is_ready=no; fi
  systemctl is-active --quiet "$unit" && [ "$(main_pid)" = "$pid" ] ||
    fail "$unit ended after its start: see 'journalctl -u $unit'"
  end_trial
  [ $is_ready = yes ] || fail "$unit runs the new program. Upgrade no other machine until the cluster is ready"
  echo "$unit runs Shiplog ${version:-from $home}, and is ready."
}

install_and_start() {
  if cmp -s init.conf "$drop_in"; then needs_restart=no; else needs_restart=yes; fi
  if [ -n "$release" ] && [ -n "$installed" ] && [ -e "$drop_in" ]; then
    begin_trial /etc/shiplog/* /etc/systemd/system/shiplog@.service "$drop_in"
    # The unit is not active, but it may be starting.
    systemctl stop "$unit"
  fi
  install_all
  if systemctl is-active --quiet "$unit"; then
    systemctl reload "$unit"
    echo "$unit has read its files again."
    [ $needs_restart = no ] || echo "Its unit has changed, which takes a restart: systemctl restart $unit"
  elif systemctl start "$unit"; then
    echo "$unit runs."
  elif [ "$(systemctl show --property ExecMainStatus --value "$unit")" = 75 ]; then
    echo "$unit can't start yet, and systemd keeps trying. 'journalctl -u $unit' says what it waits for."
  else
    fail "$unit did not start: see 'journalctl -u $unit'"
  fi
  end_trial
}

install_all() {
  install_program
  install -D -m 644 shiplog.sysusers.conf /usr/lib/sysusers.d/shiplog.conf
  systemd-sysusers shiplog.conf
  if [ $account = root ]; then
    (cd / && as_unit runuser -u shiplog -- "$program" --version >/dev/null) || fail "the account shiplog can't run $program"
  fi
  if [ -n "$archive" ]; then
    [ -e "$archive" ] || install -d -m 700 -o shiplog -g shiplog "$archive"
    check_archive
  fi

  mkdir -p /etc/shiplog
  # Each file changes in one step, because a running node may read it at any time.
  for file in $files; do
    install -m 640 -g shiplog "$file" "/etc/shiplog/$file.new"
    mv "/etc/shiplog/$file.new" "/etc/shiplog/$file"
  done

  install -D -m 644 shiplog@.service /etc/systemd/system/shiplog@.service
  install -D -m 644 init.conf "$drop_in"
  systemctl daemon-reload
  systemctl enable "$unit"
}

main "$@"
