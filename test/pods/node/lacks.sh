#!/usr/bin/env bash
# Prints why this machine can't run a node, or nothing if it can.
set -euo pipefail

say() { echo "$*"; exit 0; }
[ "$(uname -s)" = Linux ] || say "it needs Linux"
[ "$(id -u)" = 0 ] || say "it needs root"
grep -qx VERSION_CODENAME=bookworm /etc/os-release || say "it needs the packages of Debian 12"
for program in micromamba openssl ip unshare nsenter setpriv pgrep; do
  command -v $program >/dev/null || say "it needs $program"
done
[ -w /sys/fs/cgroup/memory/cgroup.procs ] || say "it needs cgroups of version 1 that it may change"
grep -qw overlay /proc/filesystems || say "the kernel has no overlay file system"
[ -e /proc/sys/net/bridge/bridge-nf-call-iptables ] || say "the kernel has no firewall for bridges (br_netfilter)"
unshare --net --mount --pid --cgroup --fork ip link add one type veth peer name other 2>/dev/null ||
  say "it can't make namespaces and links between them"
