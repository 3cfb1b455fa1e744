#!/usr/bin/env bash
# Starts the programs of a node, and creates the file $NODE/ready. with.sh runs it in new namespaces.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
[ $PPID = 1 ] || { echo "only with.sh may run this: it changes mounts and the network" >&2; exit 2; }
cd "$NODE"
export KUBECONFIG=$PODS_KUBECONFIG KUBECACHEDIR=$NODE/cache

# Waits until a command succeeds.
await() {
  local limit=$((SECONDS + 400))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $limit ] || { echo "this never succeeded: $*"; exit 1; }
    sleep 1
  done
}
start() { "$@" >"log/$1.log" 2>&1 & }

# Files.
hostname node
mkdir lib cni
mount --bind lib /var/lib
mount --bind log /var/log
mount -t tmpfs tmpfs /run
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
for controllers in $(cut -d: -f2 /proc/self/cgroup | xargs); do
  mount --mkdir -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}"
done
# The kubelet would change these for the whole machine. It gets copies.
for setting in /proc/sys/{vm/{overcommit_memory,panic_on_oom},kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}}; do
  copy=$(mktemp -p /run)
  cat "$setting" >"$copy"
  mount --bind "$copy" "$setting"
done
mount --make-rshared /

for file in "$here"/settings/*; do
  sed "s|@NODE@|$NODE|g; s|@PROGRAMS@|$PROGRAMS|g; s|@HOST@|$PODS_HOST|g; s|@FILES@|$(ulimit -Hn)|g" "$file" >"${file##*/}"
done
mv pods.conflist cni/
chmod 600 kubeconfig

# All programs share one certificate, as servers and as the administrator.
certify() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2 -keyout "$1.key" -out "$1.crt" "${@:2}"; }
certify ca -subj /CN=ca
certify node -subj /O=system:masters/CN=node -CA ca.crt -CAkey ca.key \
  -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:$PODS_HOST,IP:10.96.0.1"

# The network. Without a fixed address, the bridge would take that of a pod, and lose it again.
pods=${PODS_HOST%.*}.0/24
services=10.96.0.0/16
ip link set lo up
ip link add pods address 02:00:00:00:00:01 up type bridge
ip address add "$PODS_HOST/24" dev pods
ip route add $services dev pods
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables

start containerd --config containerd.toml
start etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$PODS_HOST" --service-cluster-ip-range $services \
  --authorization-mode RBAC --client-ca-file ca.crt --tls-cert-file node.crt --tls-private-key-file node.key \
  --service-account-issuer https://kubernetes.default.svc --service-account-key-file node.crt --service-account-signing-key-file node.key \
  --kubelet-client-certificate node.crt --kubelet-client-key node.key --kubelet-preferred-address-types InternalIP

# The first container of each pod only waits.
await ctr --address containerd.sock version
"$here/../pack.sh" "$PROGRAMS/bin/catatonit" test.invalid/pause:1 pause.tar -P
$PODS_LOAD pause.tar

await kubectl get --raw /readyz
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
  --root-ca-file ca.crt --service-account-private-key-file node.key --flex-volume-plugin-dir /run/volumes
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
# With these zeros, kube-proxy leaves the machine's settings alone.
start kube-proxy --kubeconfig kubeconfig --cluster-cidr "$pods" --oom-score-adj 0 \
  --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
start kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip "$PODS_HOST" --volume-plugin-dir /run/volumes
start coredns -conf Corefile

await kubectl wait --for condition=Ready node/node
await kubectl get serviceaccount default
touch ready
wait
