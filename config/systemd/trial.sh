# The install scripts make their changes between begin_trial and end_trial. If a script ends in between, it restores the
# machine's files, its program and the state of $unit. Data and accounts stay, as they do for --uninstall.

# $1 says what $unit needs once its old files are back: `start`, `reload` or `nothing`. $2 is the unit's file, and
# further arguments are other files that the script may change.
begin_trial() {
  recovery=$1 unit_file=$2
  shift
  mkdir -m 700 "$stage/backup"
  : >"$stage/missing"
  back_up "$@" "$(pin_file)" "$units/multi-user.target.wants/$unit.service" $command_link
  note_if_missing $home
  note_if_missing $releases
  if [ -e "$release" ]; then new_release=; else new_release=$release; fi
  pid=$(main_pid)
  for directory in "$releases"/* "$home".old-*; do
    if runs_from "$directory" "$pid"; then running=$directory; fi
  done
  on_trial=yes
}

end_trial() {
  on_trial=no
  [ -z "$aside" ] || echo "The former program is now in $aside."
  [ -z "$previous" ] || prune_releases "$release" "$previous"
}

# Prints `start` if $unit runs or systemd is trying to start it, and otherwise `nothing`.
recovery_after_stop() {
  if state=$(systemctl is-active "$unit") || [ "$state" = activating ]; then echo start; else echo nothing; fi
}

back_up() {
  for path; do
    note_if_missing "$path"
    [ -f "$path" ] || [ -L "$path" ] || continue
    mkdir -p "$stage/backup${path%/*}"
    cp -aT "$path" "$stage/backup$path"
  done
}

# Notes the absolute path $1 and its parent directories for removal, as far as they don't exist yet.
note_if_missing() {
  if [ -z "$1" ] || [ -e "$1" ] || [ -L "$1" ]; then return; fi
  echo "$1" >>"$stage/missing"
  note_if_missing "${1%/*}"
}

# A script redefines the next four functions if its unit needs more.
can_roll_back() {
  true
}

stop_new_unit() {
  stop_quietly "$unit"
}

before_old_start() {
  :
}

after_old_start() {
  :
}

roll_back() {
  [ "$recovery" = reload ] || stop_new_unit
  restore_home
  restore_files
  if [ "$recovery" = start ] && [ -n "$running" ] && [ "$running" != "$(readlink $home)" ]; then pin_release; fi
  systemctl daemon-reload
  sync_installation
  before_old_start
  case $recovery in
    start) start_old_unit ;;
    reload)
      # The unit may have accepted some of the new files.
      systemctl reload "$unit"
      echo "install.sh: $unit has its former files again." >&2
      ;;
    nothing) echo "install.sh: the changes of this run are undone, and $unit is stopped." >&2 ;;
  esac
  # The new release is removed last, because after_old_start may run it.
  [ -z "$new_release" ] || remove_unused_release "$new_release"
  LC_ALL=C sort -ru "$stage/missing" | xargs -r -d '\n' rmdir 2>/dev/null
}

# The script may have failed before systemd got to know the unit $1.
stop_quietly() {
  systemctl stop "$1" 2>/dev/null
  systemctl reset-failed "$1" 2>/dev/null
}

restore_home() {
  if [ -n "$aside" ]; then
    rm -f $home && mv -T "$aside" $home && sync /opt
  elif [ -n "$previous" ]; then
    link_home "$previous"
  fi
}

restore_files() {
  while read -r path; do
    if [ -f "$path" ] || [ -L "$path" ]; then rm "$path"; fi
    rm -f "$path.new"
  done <"$stage/missing"
  find "$stage/backup" ! -type d -printf '/%P\n' | while read -r path; do
    # `systemctl disable` removes a directory with its last link.
    mkdir -p "${path%/*}"
    cp -aT "$stage/backup$path" "$path.new" && commit_file "$path"
  done
}

# Pins $unit to its old release. The link stays, because another unit's script has changed it, and that unit's data may need
# the new release.
pin_release() {
  {
    echo '# An upgrade of this unit has failed. The next one removes this file.'
    printf '[Service]\nExecStart=\n'
    sed -n "s|^ExecStart=$home/|ExecStart=$running/|p" "$unit_file"
  } >"$stage/pin"
  install_file "$stage/pin" "$(pin_file)" -m 644
  echo "install.sh: $(pin_file) holds $unit on $running until its next upgrade." >&2
}

start_old_unit() {
  outcome='does not start either'
  if systemctl start "$unit"; then
    outcome='runs again'
    after_old_start
  fi
  old_program=$(grep -so '/opt/[^ ]*/bin/shiplog' "$(pin_file)") || old_program=$home/bin/shiplog
  echo "install.sh: went back to Shiplog $(as_unit "$old_program" --version), which $outcome." >&2
}
