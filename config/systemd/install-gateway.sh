#!/bin/sh
# Installs and starts the Redis gateway. Run it as root on an application's machine, in the folder `client` of
# `shiplog init`:
#
#   sh install-gateway.sh [--use-package]
#
# A later run restarts the gateway if this folder has other files or a newer package, and goes back if it then fails.
set -eu
CDPATH='' cd -- "$(dirname -- "$0")"
. ./program.sh

case $* in
  '') use_package=no ;;
  --use-package) use_package=yes ;;
  *) fail "expected no argument, or --use-package" ;;
esac
unit=shiplog-redis
target=/etc/shiplog-client
files="ca.pem write.token redis.env $unit.service"
begin

changed=
for file in $files; do
  [ -e "$file" ] || fail "$PWD/$file is missing, expected the folder 'client' as 'shiplog init' writes it"
  cmp -s "$file" "$target/$file" || changed="$changed $file"
done
choose_program

if systemctl is-active --quiet $unit; then
  if [ -z "$changed" ] && ! runs_other_program; then
    echo "$unit is up to date."
    exit
  fi
  begin_trial $target/*
fi
install_program
[ -e $target ] || mkdir -m 700 $target
# cp leaves an existing file its owner and mode, by which the application may read it, too.
for file in $changed; do cp "$file" $target; done
systemctl enable $target/$unit.service
systemctl daemon-reload
systemctl restart $unit

# The gateway does not report to systemd. It ends soon after its start if its token is refused or its port is taken.
pid=$(main_pid)
sleep 5
systemctl is-active --quiet $unit && [ "$(main_pid)" = "$pid" ] || fail "$unit did not start: see 'journalctl -u $unit'"
end_trial
echo "$unit runs."
