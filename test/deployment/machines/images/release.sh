#!/bin/sh
# Writes the bundle of the commit $1 into the working directory: as shiplog.tar.gz, and unpacked in program/.
set -eu

# The working directory is below node_modules, where Node.js runs no TypeScript.
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git -C "$(dirname "$0")/../../../.." archive "$1" | tar --extract --directory "$source"
(cd "$source" && npm run bundle)
mv "$source"/shiplog-*.tar.gz shiplog.tar.gz
mkdir program
tar --extract --file shiplog.tar.gz --directory program --strip-components 1
