#!/bin/sh
# Installs and starts the node that `shiplog init` has prepared in this folder. Run it as root on that node's machine:
#
#   sh install.sh [--replace]
#
# A later run installs a renewed certificate without a restart. It keeps the machine's configuration, tokens and
# credentials, which may have been changed there. With --replace, it takes those and the key from this folder, too.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

# Returns true if the machine has the file with another content, and may not lose it.
differs() {
  [ "$replace" = no ] && [ -e "/etc/shiplog/$1" ] && ! cmp -s "$1" "/etc/shiplog/$1"
}

# Installs a file in one step, because a running node may read it at any time.
install_file() {
  install -m 640 -g shiplog "$1" "/etc/shiplog/$1.new"
  mv "/etc/shiplog/$1.new" "/etc/shiplog/$1"
}

case $* in
  '') replace=no ;;
  --replace) replace=yes ;;
  *) fail "expected no argument, or --replace" ;;
esac
[ "$(id -u)" = 0 ] || fail "run this as root"

CDPATH='' cd -- "$(dirname -- "$0")"
set -- *.json
[ $# = 1 ] && [ -e "$1" ] && [ -e init.conf ] || fail "$PWD is not a machine's folder as 'shiplog init' writes it"
name=${1%.json}
unit=shiplog@$name
drop_in=/etc/systemd/system/$unit.service.d/init.conf
program=/opt/shiplog/bin/shiplog

for file in ca.pem "$name.key"; do
  if differs "$file"; then
    fail "this machine has another /etc/shiplog/$file, perhaps of another cluster; --replace overwrites it"
  fi
done

# A folder from `shiplog init --restore` has to replace the configuration of an earlier installation.
restored_id=$(sed -n 's/^ *"newClusterId": "\(.*\)".*/\1/p' "$name.json")
data=$(sed -n 's/^ *"dataDir": "\(.*\)".*/\1/p' "$name.json")
if [ -n "$restored_id" ] && ! grep -qs "$restored_id" "$data/CURRENT"; then
  [ ! -e "$data/CURRENT" ] ||
    fail "this folder restores a cluster, but $data holds the data of another one. To give that up, run" \
      "'systemctl stop $unit && mv -T $data $data.old', and this script again"
  if [ -e "/etc/shiplog/$name.json" ] && ! grep -q "$restored_id" "/etc/shiplog/$name.json"; then
    [ ! -e "$drop_in" ] || systemctl stop "$unit"
    mv "/etc/shiplog/$name.json" "/etc/shiplog/$name.json.old"
    echo "The former configuration is now /etc/shiplog/$name.json.old."
  fi
  echo "The first node restores the data once all nodes run. 'journalctl -u $unit' says what this one does."
fi

# The program
if [ ! -e $program ]; then
  [ -e shiplog.tgz ] || fail "$program is missing: install Shiplog there, and run this again"
  command -v npm >/dev/null || fail "npm is missing: install Node.js 24 with npm, and run this again"
  npm install --global --prefix /opt/shiplog ./shiplog.tgz
fi
[ -e /usr/local/bin/shiplog ] || ln -sf $program /usr/local/bin/shiplog

# The account
install -D -m 644 shiplog.sysusers.conf /usr/lib/sysusers.d/shiplog.conf
systemd-sysusers shiplog.conf

# The node's files
mkdir -p /etc/shiplog
for file in ca.pem "$name.key" "$name.pem" "$name.json" tokens aws-credentials bucket-ca.pem \
  arbiter-credentials arbiter-ca.pem arbiter.client.pem arbiter.client.key; do
  [ -e "$file" ] || continue
  if [ "$file" != "$name.pem" ] && differs "$file"; then
    echo "Kept /etc/shiplog/$file, which differs from the file in this folder. --replace overwrites it."
  else
    install_file "$file"
  fi
done
# The check gets systemd's PATH and none of root's variables, so that it fails where the node would.
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
(cd / && runuser -u shiplog -- env -i PATH=$unit_path $program config check "/etc/shiplog/$name.json" >/dev/null)

archive=$(sed -n 's/^ReadWritePaths=-//p' init.conf)
if [ -n "$archive" ] && [ ! -e "$archive" ]; then
  install -d -m 700 -o shiplog -g shiplog "$archive"
fi
if [ -n "$archive" ] && ! runuser -u shiplog -- test -w "$archive"; then
  fail "shiplog can't write to $archive: make it the owner, with the same user id on all nodes (here $(id -u shiplog))"
fi

# The unit
if cmp -s init.conf "$drop_in"; then needs_restart=no; else needs_restart=yes; fi
install -D -m 644 shiplog@.service /etc/systemd/system/shiplog@.service
install -D -m 644 init.conf "$drop_in"
systemctl daemon-reload
systemctl enable "$unit"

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
echo "$PWD holds secrets, and this machine no longer needs it."
