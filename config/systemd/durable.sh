# The install scripts change files with these functions, so that a power cut leaves either the old content or the new. A running
# node, which may read a file at any time, never sees a partial one either. No function syncs all disks, because an unrelated disk may hang.

# Gives the finished file $1.new the name $1.
commit_file() {
  # A link has no content of its own to sync.
  [ -L "$1.new" ] || sync "$1.new" || return
  mv -T "$1.new" "$1"
}

# Installs the file $1 as $2. Further arguments are options for `install`.
install_file() {
  from=$1 to=$2
  shift 2
  install -D "$@" "$from" "$to.new"
  commit_file "$to"
}

# Copies the file $1 to $2, which keeps its owner and mode if it exists.
overwrite_file() {
  to=$(readlink -f "$2")
  [ ! -e "$to" ] || cp -a "$to" "$to.new"
  cp "$1" "$to.new"
  commit_file "$to"
}

# Syncs the file systems that the scripts change. That includes accounts, and the links of `systemctl enable`.
sync_installation() {
  for path in /etc /etc/shiplog /etc/shiplog-client /etc/systemd/system /usr/lib/sysusers.d /usr/local/bin /opt; do
    [ ! -e $path ] || sync -f $path
  done
}
