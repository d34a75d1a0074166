#!/bin/sh
# Writes the programs of Kubernetes into the working directory: those for the workstation in bin/, and those for
# a guest in node/. debian/ has the guests' version of containerd.
set -eu

micromamba create --quiet --yes --prefix "$PWD/conda" --channel conda-forge --no-deps \
  kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 kubernetes-helm coredns cni-plugins
mkdir bin node
for program in kube-apiserver kube-controller-manager kube-scheduler kubectl helm coredns; do
  cp "conda/bin/$program" bin
done
for program in kubelet kube-proxy ptp host-local loopback; do
  cp "$(find conda -type f -name "$program" | head -n 1)" node
done
rm -r conda

mmdebstrap --variant=extract --include=containerd bookworm debian
