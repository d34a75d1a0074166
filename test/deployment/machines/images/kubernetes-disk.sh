#!/bin/sh
# Writes disk.img into the working directory: the data disk of a Kubernetes node. It has the node's programs, and
# a store of containerd with the images already unpacked, because a guest would need many minutes for that.
#
#   kubernetes-disk.sh BASE_DIRECTORY KUBERNETES_DIRECTORY RELEASE_COMMIT RELEASE_IMAGE CHECKOUT_IMAGE
set -eu
checkout=$(cd "$(dirname "$0")/../../../.." && pwd)
base=docker.io/library/node:24-bookworm-slim
pause=registry.example.com/pause:1
application=registry.example.com/shop:1
programs=$2

buildah() { command buildah --root "$PWD/buildah/root" --runroot "$PWD/buildah/run" --storage-driver overlay "$@"; }
build() { buildah build --isolation chroot --pull-never --file "$2/config/docker/Dockerfile" --tag "$1" "$2"; }

container=$(buildah from scratch)
buildah add "$container" "$1/base.tar" /
buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
buildah commit "$container" "$base"
# A pod's sandbox only has to stay alive, and so does the application beside a gateway.
container=$(buildah from --pull-never "$base")
buildah config --user 65535 --entrypoint '["sleep", "infinity"]' "$container"
buildah commit "$container" "$pause"
buildah tag "$pause" "$application"

mkdir release disk
git -C "$checkout" archive "$3" | tar --extract --directory release
build "$4" release
build "$5" "$checkout"

cat >containerd.toml <<CONFIG
version = 2
root = "$PWD/disk/containerd"
state = "$PWD/state"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
CONFIG
# The path of a socket must be short. This mount ends with the script.
mount -t tmpfs tmpfs /run
"$programs/debian/usr/bin/containerd" --config containerd.toml &
containerd=$!
trap 'kill $containerd' EXIT
for image in "$pause" "$application" "$4" "$5"; do
  buildah push "$image" "docker-archive:image.tar:$image"
  "$programs/debian/usr/bin/ctr" --namespace k8s.io images import image.tar
  rm image.tar
done
trap - EXIT
kill $containerd
wait $containerd

cp -r "$programs/node" disk/bin
mkfs.ext4 -q -E lazy_itable_init=0 -d disk disk.img 8G
umount buildah/root/overlay 2>/dev/null || true
rm -r buildah release disk state containerd.toml
