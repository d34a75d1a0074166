#!/bin/sh
# Makes guest $1 of $2 a Kubernetes node, also after each boot. The guest has the data disk of kubernetes-disk.sh,
# and the file kubeconfig in the working directory. Guest N has the address 10.0.0.N, and its pods 10.244.N.0/24.
set -eu
disk=/var/lib/shiplog
mkdir -p /etc/kubernetes /etc/cni/net.d $disk/volumes/1 $disk/volumes/2 $disk/volumes/3
mv kubeconfig /etc/kubernetes

cat >/etc/containerd/config.toml <<CONFIG
version = 2
root = "$disk/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example.com/pause:1"
# The parser of AppArmor profiles is very slow under emulation.
disable_apparmor = true
stats_collect_period = 600
cni.bin_dir = "$disk/bin"
CONFIG

cat >/etc/cni/net.d/pods.conflist <<CONFIG
{
  "cniVersion": "1.0.0",
  "name": "pods",
  "plugins": [
    { "type": "ptp", "ipam": { "type": "host-local", "subnet": "10.244.$1.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }
  ]
}
CONFIG

cat >/etc/kubernetes/kubelet.yaml <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [10.0.0.100]
clusterDomain: cluster.local
resolvConf: ''
# The rest spares the processor.
runtimeRequestTimeout: 10m
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
volumeStatsAggPeriod: -1s
evictionHard: {}
CONFIG

unit() {
  name=$1
  shift
  cat >"/etc/systemd/system/$name.service" <<UNIT
[Unit]
After=network-online.target containerd.service
Wants=network-online.target containerd.service
[Service]
Environment=GOGC=400
ExecStart=$*
Restart=on-failure
[Install]
WantedBy=multi-user.target
UNIT
}
routes=$(for other in $(seq "$2"); do
  [ "$other" = "$1" ] || printf 'ip route replace 10.244.%s.0/24 via 10.0.0.%s; ' "$other" "$other"
done)
identity="--kubeconfig=/etc/kubernetes/kubeconfig --hostname-override=machine$1"
unit pod-routes "sh -ec '$routes'"
unit kubelet "$disk/bin/kubelet $identity --node-ip=10.0.0.$1 --config=/etc/kubernetes/kubelet.yaml --housekeeping-interval=1m"
unit kube-proxy "$disk/bin/kube-proxy $identity --cluster-cidr=10.244.0.0/16"
systemctl enable --now pod-routes kubelet kube-proxy
sync
