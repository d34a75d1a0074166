#!/bin/sh
# Installs and starts the Redis gateway. Run it as root on an application's machine, in the folder `client` of
# `shiplog init`:
#
#   sh install-gateway.sh [--use-package | --uninstall]
#
# A later run reloads a new token, CA or list of nodes. It restarts the gateway for a newer package or unit, and goes
# back if the gateway then fails.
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
files="ca.pem write.token urls redis.env $unit.service $unit.socket"

has_changed() {
  case "$changed " in *" $1 "*) ;; *) return 1 ;; esac
}

# A drop-in can give the gateway another address, for instance because Redis has port 6379.
has_own_address() {
  grep -qsE '^[^#;]*--(host|port|socket)[ =]' $units/$unit.service.d/*.conf
}

# A drop-in can also name other files than the copies that a reload renews.
can_reload() {
  grep -qsF /run/shiplog-gateway/urls "/proc/$(main_pid)/cmdline"
}

# A reload does not try the token, so the nodes are asked first. A cluster that is away is no obstacle.
check_token() {
  if as_unit "$program" get redis/0/ --url "$(cat urls)" --token-file write.token --ca-file ca.pem 2>&1 |
    grep -q 'does not know the access token'; then
    fail "the cluster refuses write.token, so nothing was installed: update the nodes first"
  fi
}

copy_files() {
  [ -e $target ] || mkdir -m 700 $target
  # A file keeps its owner and mode, by which the application may read it, too.
  for file in $changed; do overwrite_file "$file" "$target/$file"; done
  sync $target
}

# With credentials, an old systemd can't run the unit's ExecStartPre=. Only a drop-in of the operator may need them.
omit_unused_credentials() {
  drop_in=$units/$unit.service.d/00-old-systemd.conf
  systemd_version=$(systemd-sysusers --version | sed -n 's/^systemd \([0-9]*\).*/\1/p')
  if [ "$systemd_version" -ge 251 ] || grep -qsE 'CREDENTIALS_DIRECTORY|/run/credentials' $units/$unit.service.d/*.conf; then
    rm -f "$drop_in"
  else
    printf '[Service]\nLoadCredential=\n' >"$stage/drop-in"
    install_file "$stage/drop-in" "$drop_in" -m 644
  fi
}

remove_socket() {
  systemctl stop $unit.socket
  systemctl disable $unit.socket
}

before_old_start() {
  # A gateway that ran without the socket unit binds the port itself.
  [ $had_socket = yes ] || remove_socket
  # A client may have started the failed program again through the socket.
  systemctl stop $unit
}

begin
if [ "$*" = --uninstall ]; then
  uninstall_gateway
  exit
fi
need systemd-sysusers
had_socket=no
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

if systemctl is-active --quiet $unit; then
  if ! runs_other_program && ! has_changed $unit.service && ! has_changed $unit.socket; then
    if [ -z "$changed" ]; then
      echo "$unit is up to date."
      exit
    elif can_reload; then
      check_token
      copy_files
      systemctl reload $unit || fail "$unit has refused its files: see 'journalctl -u $unit'"
      echo "$unit has reloaded its files."
      exit
    fi
  fi
  begin_trial $target/$unit.service $target/*
fi
install_program
copy_files
omit_unused_credentials
systemd-sysusers --inline 'u shiplog-gateway - "Shiplog gateway"'
systemctl enable $target/$unit.service
systemctl daemon-reload
if has_own_address; then
  [ $had_socket = no ] || remove_socket
elif [ $had_socket = no ] || has_changed $unit.socket; then
  systemctl enable $target/$unit.socket
  # systemd can bind the port only after the gateway has released it.
  systemctl stop $unit.socket
  systemctl stop $unit
  systemctl start $unit.socket || fail "the gateway's port is taken, perhaps by Redis: see 'journalctl -u $unit.socket'"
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
