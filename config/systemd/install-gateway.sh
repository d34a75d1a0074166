#!/bin/sh
# Installs and starts the Redis gateway. Run it as root on an application's machine, in the folder `client` of
# `shiplog init`:
#
#   sh install-gateway.sh [--use-package | --uninstall]
#
# A later run reloads a new token, password, CA or list of nodes. It restarts the gateway for a newer package or unit.
# A run that fails undoes its changes.
set -eu
CDPATH='' cd -- "$(dirname -- "$0")"
. ./program.sh
. ./removal.sh

case $* in
  '' | --uninstall) use_package=no ;;
  --use-package) use_package=yes ;;
  *) fail "expected no argument, or --use-package or --uninstall" ;;
esac
unit=shiplog-redis
target=/etc/shiplog-client
files="ca.pem write.token redis.password urls redis.env $unit.service $unit.socket"
socket_link=$units/sockets.target.wants/$unit.socket

has_changed() {
  case "$changed " in *" $1 "*) ;; *) return 1 ;; esac
}

# A drop-in can give the gateway another address, for instance because Redis has port 6379.
has_own_address() {
  grep -qsE '^[^#;]*--(host|port|socket)[ =]' $units/$unit.service.d/*.conf
}

# An enabled socket that could not bind its port would take that port from Redis at the next boot.
has_stray_socket() {
  has_own_address && [ $had_socket = no ] && [ -L $socket_link ]
}

# A reload renews only the copies in /run/shiplog-gateway. A drop-in may make the gateway read other files.
can_reload() {
  grep -qsF /run/shiplog-gateway/urls "/proc/$(main_pid)/cmdline"
}

# A reload does not test the token, so this function asks the nodes first. An unreachable cluster passes the check.
check_token() {
  if as_unit "$program" get redis/0/ --url "$(cat urls)" --token-file write.token --ca-file ca.pem 2>&1 |
    grep -q 'does not know the access token'; then
    fail "the cluster refuses write.token, so nothing was installed: update the nodes first"
  fi
}

copy_files() {
  for file in $changed; do back_up "$(readlink -m "$target/$file")"; done
  [ -e $target ] || mkdir -m 700 $target
  # Each file keeps its owner and mode, because the application may rely on them to read it.
  for file in $changed; do overwrite_file "$file" "$target/$file"; done
  sync $target
}

# An old systemd can't run ExecStartPre= in a unit with credentials. The unit has them only for an operator's drop-in.
omit_unused_credentials() {
  drop_in=$units/$unit.service.d/00-old-systemd.conf
  back_up "$drop_in"
  systemd_version=$(systemd-sysusers --version | sed -n 's/^systemd \([0-9]*\).*/\1/p')
  if [ "$systemd_version" -ge 251 ] || grep -qsE 'CREDENTIALS_DIRECTORY|/run/credentials' $units/$unit.service.d/*.conf; then
    rm -f "$drop_in"
  else
    printf '[Service]\nLoadCredential=\n' >"$stage/drop-in"
    install_file "$stage/drop-in" "$drop_in" -m 644
  fi
}

warn_if_open() {
  grep -qs SHIPLOG_NO_PASSWORD $no_password || return 0
  echo "$unit has no password, so every user of this machine can read and delete its keys. To close it, let your" \
    "applications send the password in $target/redis.password, and run" \
    "'rm $no_password && systemctl daemon-reload && systemctl restart $unit'." >&2
}

stop_socket() {
  has_stopped_socket=yes
  systemctl stop $unit.socket
}

# A socket that this run has left alone stays open, so that new connections wait for the old gateway.
stop_new_unit() {
  [ $has_stopped_socket = no ] || stop_quietly $unit.socket
  stop_quietly $unit
}

before_old_start() {
  [ $had_socket = yes ] && [ "$recovery" != reload ] || return 0
  # A client may have started the failed program again through the socket.
  systemctl stop $unit
  systemctl start $unit.socket
}

begin
if [ "$*" = --uninstall ]; then
  uninstall_gateway
  exit
fi
need systemd-sysusers
had_socket=no has_stopped_socket=no
if systemctl is-active --quiet $unit.socket; then had_socket=yes; fi

changed=
for file in $files; do
  [ -e "$file" ] || fail "$PWD/$file is missing, expected the folder 'client' as 'shiplog init' writes it"
  cmp -s "$file" "$target/$file" || changed="$changed $file"
done
choose_program
asked_at_s=$(date +%s)
as_unit "$program" redis --help | grep -q -e --url-file ||
  fail "this folder's unit needs a newer Shiplog than $(as_unit "$program" --version): run 'shiplog init upgrade FILE'"
program_start_s=$(($(date +%s) - asked_at_s))

if systemctl is-active --quiet $unit && ! has_stray_socket; then
  if ! runs_other_program && ! has_changed $unit.service && ! has_changed $unit.socket; then
    if [ -z "$changed" ]; then
      echo "$unit is up to date."
      warn_if_open
      exit
    elif can_reload; then
      check_token
      begin_trial reload $target/$unit.service
      copy_files
      systemctl reload $unit || fail "$unit has refused its files: see 'journalctl -u $unit'"
      end_trial
      echo "$unit has reloaded its files."
      warn_if_open
      exit
    fi
  fi
fi
begin_trial "$(recovery_after_stop)" $target/$unit.service $units/$unit.service $units/$unit.socket $socket_link
# The unit makes these copies as it starts.
for file in urls write.token ca.pem redis.password; do note_if_missing /run/shiplog-gateway/$file; done
install_program
copy_files
omit_unused_credentials
systemd-sysusers --inline 'u shiplog-gateway - "Shiplog gateway"'
systemctl enable $target/$unit.service
systemctl daemon-reload
if has_own_address; then
  if [ $had_socket = yes ] || has_stray_socket; then
    stop_socket
    systemctl disable $unit.socket
  fi
elif [ $had_socket = no ] || has_changed $unit.socket; then
  systemctl enable $target/$unit.socket
  # systemd can bind the port only after the gateway has released it.
  stop_socket
  systemctl stop $unit
  systemctl start $unit.socket ||
    fail "the gateway's port is taken, perhaps by Redis: see 'journalctl -u $unit.socket'. For another port, write" \
      "'Environment=\"GATEWAY_FLAGS=--port 6390\"' under '[Service]' into $units/$unit.service.d/port.conf"
fi
sync_installation
systemctl restart $unit || fail "$unit did not start: see 'journalctl -u $unit'"

# The gateway does not report to systemd. It ends soon after its start if its token is refused or its port is taken.
# On a slow machine, that takes longer.
pid=$(main_pid)
sleep $((5 + 3 * program_start_s))
systemctl is-active --quiet $unit && [ "$(main_pid)" = "$pid" ] || fail "$unit did not start: see 'journalctl -u $unit'"
end_trial
echo "$unit runs."
[ -e $no_password ] || echo "Its password is in $target/redis.password."
warn_if_open
