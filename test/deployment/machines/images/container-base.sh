#!/bin/sh
# Writes base.tar into the working directory. It takes the place of node:24-bookworm-slim, since guests reach no
# registry. It also holds all that the Dockerfile would download, so that file is built as it stands.
set -eu
checkout=$(cd "$(dirname "$0")/../../../.." && pwd)

mmdebstrap --variant=apt --include=passwd \
  --dpkgopt='path-exclude=/usr/share/doc/*' \
  --dpkgopt='path-exclude=/usr/share/locale/*' \
  --dpkgopt='path-exclude=/usr/share/man/*' \
  --customize-hook='mkdir "$1/packages"' \
  --customize-hook='chroot "$1" sh -c "cd /packages && apt-get download ca-certificates openssl libssl3"' \
  bookworm system
for package in system/packages/*.deb; do
  dpkg-deb --field "$package"
  echo "Filename: ${package##*/}"
  echo "Size: $(stat --format %s "$package")"
  echo "SHA256: $(sha256sum <"$package" | cut -c 1-64)"
  echo
done >system/packages/Packages
echo 'deb [trusted=yes] file:/packages ./' >system/etc/apt/sources.list

npm install --global --prefix "$PWD/system/usr/local" npm@11
install "$checkout/node_modules/.bin/node" system/usr/local/bin

# An installation fills npm's cache in the image, for this checkout and for the release at the commit $1.
mkdir project release
cp "$checkout/package.json" "$checkout/package-lock.json" project
git -C "$checkout" archive "$1" package.json package-lock.json | tar --extract --directory release
for directory in project release; do
  npm ci --prefix "$PWD/$directory" --cache "$PWD/system/root/.npm" --ignore-scripts --omit=dev --no-audit
done
echo offline=true >system/root/.npmrc

tar --create --file base.tar --directory system .
rm -r system project release
