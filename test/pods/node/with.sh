#!/usr/bin/env bash
# Runs a command beside a Kubernetes cluster of one node, and then removes the node:
#
#   with.sh COMMAND...
#
# The node has its own namespaces for network, mounts, processes and cgroups, and no route leads
# out. The command runs in that network. It gets kubectl, helm, and the variables of ../run.sh.
set -euo pipefail
here=$(dirname "$(realpath "$0")")

PROGRAMS=$("$here/programs.sh")
NODE=$(mktemp -d /tmp/oncegate-node.XXXXXX) # TMPDIR may be too long for a socket's path
export PROGRAMS NODE PATH=$PROGRAMS/bin:$PATH:/usr/sbin
export PODS_KUBECONFIG=$NODE/kubeconfig PODS_HOST=10.200.0.1
export PODS_LOAD="ctr --address $NODE/containerd.sock --namespace k8s.io images import"

# The node's cgroups are below ours, so our limits hold for it.
cgroups=()
while IFS=: read -r _ controllers path; do
  [ -z "$controllers" ] || cgroups+=("/sys/fs/cgroup/${controllers#name=}${path%/}/${NODE##*/}")
done </proc/self/cgroup

# When the first process of a namespace ends, the kernel ends all others, and their mounts go.
remove() {
  trap '' INT TERM HUP
  for pid in $(jobs -pr); do kill -KILL "$pid" 2>/dev/null || true; done
  wait 2>/dev/null
  for cgroup in "${cgroups[@]}"; do
    for _ in {1..300}; do
      [ -d "$cgroup" ] || break
      find "$cgroup" -depth -type d -delete 2>/dev/null || sleep 0.2
    done
    [ ! -d "$cgroup" ] || { echo "FAILED: $cgroup can't be removed" >&2; exit 1; }
  done
  rm -rf --one-file-system "$NODE"
}
trap remove EXIT
trap 'exit 130' INT TERM HUP

for cgroup in "${cgroups[@]}"; do
  mkdir "$cgroup"
  for file in cpuset.cpus cpuset.mems; do
    [ ! -e "$cgroup/$file" ] || cat "$cgroup/../$file" >"$cgroup/$file"
  done
done
mkdir "$NODE/log"
(
  for cgroup in "${cgroups[@]}"; do echo $BASHPID >"$cgroup/cgroup.procs"; done
  exec setpriv --pdeathsig KILL unshare --net --mount --pid --cgroup --uts --ipc --mount-proc --fork --kill-child \
    catatonit -- "$here/boot.sh"
) </dev/null >"$NODE/log/boot.log" 2>&1 &
node=$!

until [ -e "$NODE/ready" ]; do
  kill -0 $node 2>/dev/null || { tail -n 15 "$NODE"/log/*.log; echo "FAILED: the node did not start"; exit 1; } >&2
  sleep 0.5
done
echo "the node runs after $SECONDS s"

# In the background, so that a signal need not wait for its end.
setpriv --pdeathsig KILL nsenter --target $node --net "$@" <&0 &
wait $!
