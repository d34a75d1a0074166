#!/bin/sh
# Installs and starts the node that `shiplog init` has prepared in this folder. Run it as root on that node's machine:
#
#   sh install.sh [--replace] [--use-package] [--wait SECONDS] [--uninstall]
#
# A later run installs what `shiplog init` has changed since. Only a newer package restarts the node: the script waits
# for its turn and a ready cluster, lets a primary hand over, and goes back if the new version does not start.
# A run that fails undoes its changes, unless the new version runs and only the cluster is not ready, or the former
# version can no longer open the node's table.
#
#   --replace       also overwrites the key, and the configuration, tokens and credentials that were changed here
#   --use-package   installs the package even if it is not newer
#   --wait          limits each wait for the cluster (default: 120, or 10 with --uninstall)
#   --uninstall     stops the node, and removes all but its data
set -eu
CDPATH='' cd -- "$(dirname -- "$0")"
. ./program.sh
. ./removal.sh

# All nodes on a machine share one copy of these files.
shared_files='ca.pem tokens aws-credentials bucket-ca.pem archive-keys
  arbiter-credentials arbiter-ca.pem arbiter.client.pem arbiter.client.key'

main() {
  read_arguments "$@"
  begin
  read_folder
  check_identity
  if [ $uninstall = yes ]; then uninstall_node; else install_node; fi
}

install_node() {
  need systemd-sysusers runuser
  check_restore
  choose_files
  choose_program
  check_configuration
  if has_account && [ -e "$archive" ]; then check_archive; fi

  # The steps above have changed nothing on the machine.
  is_upgrade=no
  if [ -z "$outdated" ] && runs_other_program; then upgrade; else install_and_start; fi
  record_changes
  guard_data
  echo "$PWD holds secrets, and this machine no longer needs it."
}

read_arguments() {
  replace=no use_package=no uninstall=no wait_s=
  while [ $# -gt 0 ]; do
    case $1 in
      --replace) replace=yes ;;
      --use-package) use_package=yes ;;
      --uninstall) uninstall=yes ;;
      --wait)
        case ${2-} in '' | *[!0-9]*) fail "expected a number of seconds after --wait" ;; esac
        wait_s=$2
        shift
        ;;
      *) fail "expected no argument, or --replace, --use-package, --wait SECONDS or --uninstall" ;;
    esac
    shift
  done
  [ $uninstall = no ] || [ $use_package = no ] || fail "--uninstall does not go with --use-package"
  # An uninstall waits only briefly, because the last node of a cluster has no successor to wait for.
  if [ $uninstall = yes ]; then wait_s=${wait_s:-10}; else wait_s=${wait_s:-120}; fi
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
  drop_in=$units/$unit.service.d/init.conf
  data_guard=$units/$unit.service.d/data.conf
  archive=$(sed -n 's/^ReadWritePaths=-//p' init.conf)
}

# Prints the text of the option $2 in the configuration file $1.
option_in() {
  sed -n "s/^ *\"$2\": *\"\([^\"]*\)\".*/\1/p" "$1"
}

# Returns true if the installed file $1 differs from the one in this folder, unless it is empty or --replace was given.
differs() {
  [ "$replace" = no ] && [ -s "/etc/shiplog/$1" ] && ! cmp -s "$1" "/etc/shiplog/$1"
}

check_identity() {
  for file in ca.pem "$name.key"; do
    if differs "$file"; then
      fail "this machine has another /etc/shiplog/$file, perhaps of another cluster; --replace overwrites it"
    fi
  done
}

# A folder from `shiplog init restore` has to replace the configuration of an earlier installation.
check_restore() {
  restores=no outdated=
  restored_id=$(option_in "$name.json" newClusterId)
  data=$(option_in "$name.json" dataDir)
  if [ -z "$restored_id" ] || has_restored_data; then return; fi
  [ ! -e "$data/CURRENT" ] ||
    fail "this folder restores a cluster, but $data holds the data of another one. To give that up, run" \
      "'systemctl stop $unit && mv -T $data $data.old', and this script again"
  restores=yes
  if [ -e "$configuration" ] && ! grep -q "$restored_id" "$configuration"; then outdated=$name.json; fi
}

has_restored_data() {
  grep -qs "$restored_id" "$data/CURRENT"
}

# Restored data needs the configuration that came with it, and a migrated table needs the new release.
can_roll_back() {
  if [ $restores = yes ] && has_restored_data; then return 1; fi
  data=$(option_in "$configuration" dataDir)
  [ $is_upgrade = yes ] && [ -e "$data/CURRENT" ] || return 0
  # A running node could finish its migration right after the check.
  stop_new_unit
  is_table_too_new || return 0
  systemctl start --no-block "$unit"
  echo "install.sh: $unit stays on the new release and is starting again, because the former one can't open its" \
    "migrated table. Mend what 'journalctl -u $unit' reports, and run this again. To go back instead, follow" \
    "'Go back' in docs/operate/upgrade.md." >&2
  return 1
}

# Asks the former program. It refuses a newer format at once, so the rest of its check may be cut short.
is_table_too_new() {
  former=$(grep -so '/opt/[^ ]*/bin/shiplog' "$stage/backup$(pin_file)") || former=${running:-${previous:-$home}}/bin/shiplog
  (cd / && as_unit runuser -u shiplog -- timeout 60 "$former" verify "$data" 2>&1) | grep -q 'run the newer Shiplog'
}

prepare_restore() {
  if [ -n "$outdated" ]; then
    [ ! -e "$drop_in" ] || systemctl stop "$unit"
    back_up "$configuration.old"
    mv "$configuration" "$configuration.old"
    echo "The former configuration is now $configuration.old."
  fi
  echo "The first node restores the data once all nodes run. 'journalctl -u $unit' says what this one does."
}

# Sets $files to the files that the machine takes from this folder. The file `changes` has a line for each change by `shiplog init`,
# with the checksum of the earlier content. If an installed file has such a checksum, the operator has not edited it.
choose_files() {
  files=
  for file in $shared_files "$name.key" "$name.pem" "$name.json"; do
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
  if has_new_changes ''; then install_file changes "$installed_changes" -m 600; fi
  sync /etc/shiplog
}

# A node with neither peers nor an arbiter can't tell an unmounted disk from its first start. A witness may start empty.
needs_data_guard() {
  [ -n "$(option_in "$name.json" ackDefault)" ] && ! grep -qE '"(peers|follow|arbiter)"' "$configuration"
}

guard_data() {
  current=$(option_in "$configuration" dataDir)/CURRENT
  needs_data_guard && [ -e "$current" ] || return 0
  {
    echo '# Without its data, this node would create an empty cluster. Remove this file if you want that.'
    printf '[Unit]\nAssertPathExists=%s\n' "$current" | sed 's/%/%%/g'
  } >"$stage/guard"
  if cmp -s "$stage/guard" "$data_guard"; then return; fi
  install_file "$stage/guard" "$data_guard" -m 644
  systemctl daemon-reload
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

  after_old_start() {
    # The link points to the old release again, and the staged program may have moved to $release.
    if is_older "$version" "$installed" || [ ! -e "$release" ]; then guide=$home/bin/shiplog; else guide=$release/bin/shiplog; fi
    end_turn "$guide"
  }
  is_upgrade=yes
  begin_node_trial start
  systemctl stop "$unit"
  install_all
  systemctl start "$unit" || fail "$unit did not start: see 'journalctl -u $unit'"
  pid=$(main_pid)
  if is_older "$version" "$installed"; then guide=$previous/bin/shiplog; else guide=$program; fi
  if end_turn "$guide"; then is_ready=yes; else is_ready=no; fi
  systemctl is-active --quiet "$unit" && [ "$(main_pid)" = "$pid" ] ||
    fail "$unit ended after its start: see 'journalctl -u $unit'"
  end_trial
  [ $is_ready = yes ] || fail "$unit runs the new program. Upgrade no other machine until the cluster is ready"
  echo "$unit runs Shiplog ${version:-from $home}, and is ready."
  remind_of_finishing
}

begin_node_trial() {
  begin_trial "$1" $units/shiplog@.service "$drop_in" "$data_guard" /usr/lib/sysusers.d/shiplog.conf
  for file in $files; do back_up "/etc/shiplog/$file"; done
  note_if_missing "$archive"
}

remind_of_finishing() {
  # With --use-package, the operator may have gone back to an older version.
  [ $use_package = no ] || is_older "$installed" "$version" || return 0
  echo "Once all nodes, gateways and embedded replicas run the new release, run 'shiplog upgrade finish'."
}

# Lets the program $1 wait until the cluster is ready, and then allow the next machine to restart its node.
end_turn() {
  "$1" init --after-restart "$configuration" --wait "$wait_s"
}

install_and_start() {
  if cmp -s init.conf "$drop_in"; then needs_restart=no; else needs_restart=yes; fi
  if [ -n "$outdated" ]; then
    begin_node_trial "$(recovery_after_stop)"
  elif changes_program_of_stopped_unit; then
    is_upgrade=yes
    begin_node_trial start
    # The unit is not active, but it may be starting.
    systemctl stop "$unit"
  elif systemctl is-active --quiet "$unit"; then
    begin_node_trial reload
  else
    begin_node_trial "$(recovery_after_stop)"
  fi
  install_all
  if systemctl is-active --quiet "$unit"; then
    systemctl reload "$unit" || fail "$unit has refused its files: see 'journalctl -u $unit'"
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
  [ $is_upgrade = no ] || remind_of_finishing
}

changes_program_of_stopped_unit() {
  if [ -e "$(pin_file)" ]; then
    ! systemctl is-active --quiet "$unit"
  else
    [ -n "$release" ] && [ -n "$installed" ] && [ -e "$drop_in" ]
  fi
}

install_all() {
  [ $restores = no ] || prepare_restore
  install_program
  install_file shiplog.sysusers.conf /usr/lib/sysusers.d/shiplog.conf -m 644
  systemd-sysusers shiplog.conf
  # The account has to reach the disk before any file that it owns.
  sync -f /etc
  if [ $account = root ]; then
    (cd / && as_unit runuser -u shiplog -- "$program" --version >/dev/null) || fail "the account shiplog can't run $program"
  fi
  if [ -n "$archive" ]; then
    if [ ! -e "$archive" ]; then
      install -d -m 700 -o shiplog -g shiplog "$archive"
      sync -f "$archive"
    fi
    check_archive
  fi

  for file in $files; do install_file "$file" "/etc/shiplog/$file" -m 640 -g shiplog; done
  install_file shiplog@.service $units/shiplog@.service -m 644
  install_file init.conf "$drop_in" -m 644
  if [ $restores = yes ] || ! needs_data_guard; then rm -f "$data_guard"; fi
  systemctl daemon-reload
  systemctl enable "$unit"
  sync_installation
}

main "$@"
