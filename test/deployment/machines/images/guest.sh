#!/bin/sh
# Writes what a guest boots from into the working directory: vmlinuz, initrd.img, a system disk for each version
# of systemd, and root's SSH key.
set -eu
files=$(dirname "$0")/guest

mmdebstrap --variant=minbase \
  --include=linux-image-cloud-amd64,systemd-sysv,udev,dbus,openssh-server,iproute2,procps,curl,docker.io,apparmor \
  --setup-hook="sync-in '$files' /" \
  --customize-hook='chroot "$1" systemctl preset-all' \
  bookworm system

# Debian 12 has only Compose 1. This version still works with Debian's Docker engine.
micromamba create --quiet --yes --prefix "$PWD/conda" --channel conda-forge --no-deps docker-compose=2.29
install -D "$(find conda -type f -name docker-compose | head -n 1)" system/usr/local/lib/docker/cli-plugins/docker-compose

ssh-keygen -q -t ed25519 -N '' -f ssh-key
install -D -m 600 ssh-key.pub system/root/.ssh/authorized_keys
# These two came from the machine that builds the image.
truncate --size 0 system/etc/resolv.conf system/etc/hostname
echo '127.0.0.1 localhost' >system/etc/hosts

cp --dereference system/vmlinuz system/initrd.img .
mkfs.ext4 -q -d system systemd-252.img 12G

# Ubuntu 22.04 has systemd 249. The version of Debian 11 is older still, and installs on Debian 12.
mmdebstrap --variant=extract --skip=essential/unlink --skip=cleanup/apt --include=systemd,systemd-sysv,udev \
  bullseye older 'deb http://deb.debian.org/debian bullseye main'
for package in libsystemd0 libudev1 systemd systemd-sysv udev; do
  cp older/var/cache/apt/archives/"$package"_*.deb system/tmp
done
chroot system sh -c 'dpkg --install --force-all /tmp/*.deb && systemctl preset-all'
mkfs.ext4 -q -d system systemd-247.img 12G
rm -r system older conda
