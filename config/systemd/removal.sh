# The install scripts use these functions for --uninstall. Each step is safe to repeat. The data stays, and so do the
# accounts, because a new account might get another user id.

uninstall_node() {
  if [ -e "$configuration" ]; then data=$(option_in "$configuration" dataDir); else data=$(option_in "$name.json" dataDir); fi
  hand_over
  if [ -e $units/shiplog@.service ]; then retire_unit "$unit"; fi
  rm -rf "$units/$unit.service.d"
  for suffix in key pem changes json.old json; do rm -f "/etc/shiplog/$name.$suffix"; done
  if ! has_nodes; then
    remove_files /etc/shiplog $shared_files
    remove_files /run/shiplog
    rm -rf $units/shiplog@.service $units/shiplog@.service.d /usr/lib/sysusers.d/shiplog.conf
  fi
  finish_removal
  echo "Its data stays in ${data:-/var/lib/shiplog/$name}, and install.sh brings it back with that data."
  # Only a witness gets no ackDefault from `shiplog init`.
  if [ -z "$(option_in "$name.json" ackDefault)" ]; then
    echo "A cluster that has this witness as its arbiter can't fail over without it."
  else
    echo "If the cluster goes on without it, run 'shiplog init remove $name' and the steps that it prints," \
      "which include 'shiplog forget $name'."
  fi
}

uninstall_gateway() {
  # The socket goes first, or a client would start the gateway again.
  for file in $unit.socket $unit.service; do
    if [ -e $units/$file ]; then retire_unit $file; fi
    rm -rf $units/$file $units/$file.d
  done
  remove_files $target $files
  rm -rf /run/shiplog-gateway
  finish_removal
  echo "Its keys stay in the cluster, and its token stays valid."
}

# With an arbiter, a primary hands over as it stops. Without an arbiter, this function hands over as an upgrade does.
hand_over() {
  systemctl is-active --quiet "$unit" && grep -qs '"peers"' "$configuration" || return 0
  [ -z "$(option_in "$configuration" arbiter)" ] || return 0
  if $home/bin/shiplog init --before-restart "$configuration" --wait "$wait_s"; then
    end_turn $home/bin/shiplog || true
  else
    echo "$unit stops without a handover. If it was the primary and the cluster goes on, promote another node."
  fi
}

retire_unit() {
  systemctl stop "$1"
  # systemd would go on listing a failed unit. The command fails for a unit that it has forgotten.
  systemctl reset-failed "$1" 2>/dev/null || true
  systemctl disable "$1"
}

has_nodes() {
  for path in /etc/shiplog/*.json $units/*.wants/shiplog@*.service; do
    if [ -e "$path" ]; then return 0; fi
  done
  return 1
}

# Removes the named files from the directory $1, and that directory unless the operator has other files there.
remove_files() {
  directory=$1
  shift
  for file; do rm -f "$directory/$file" "$directory/$file.new"; done
  [ ! -e "$directory" ] || rmdir "$directory" 2>/dev/null || echo "Kept $directory, which has other files."
}

finish_removal() {
  systemctl daemon-reload
  remove_program
  sync_installation
  echo "$unit is uninstalled."
}

remove_program() {
  if grep -RqsE "^Exec.*($home|$command_link)" $units; then
    echo "Kept $home, which another unit uses."
    return
  fi
  [ "$(readlink $command_link)" != $home/bin/shiplog ] || rm $command_link
  case $(readlink $home) in "$releases"/*) rm $home ;; esac
  [ ! -e $home ] || echo "Kept $home, which this script has not installed."
  prune_releases
  remove_files $releases
}
