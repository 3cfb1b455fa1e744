#!/usr/bin/env bash
# Downloads the programs of a node, unless they are in the cache, and prints their folder.
# Debian's packages are only unpacked, so the machine gets no new services.
set -euo pipefail

conda=(kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=3.19 coredns)
debian=(containerd runc containernetworking-plugins etcd-server catatonit
  iptables libip4tc2 libip6tc2 libxtables12 libnetfilter-conntrack3 libnfnetlink0)

cache=${ONCEGATE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/oncegate}
programs=$cache/node-$(echo "${conda[*]} ${debian[*]}" | cksum | cut -d' ' -f1)
mkdir -p "$cache"
exec 9>"$programs.lock"
flock 9
if [ ! -e "$programs/complete" ]; then
  echo "downloading the programs of a Kubernetes node" >&2
  rm -rf "$programs"
  mkdir -p "$programs"/{packages,bin}
  cd "$programs"
  micromamba create -y -q -p "$programs/conda" -c conda-forge "${conda[@]}" >&2
  (
    cd packages
    download() { apt-get -qq -o APT::Sandbox::User=root download "${debian[@]}"; }
    download 2>/dev/null || { apt-get -qq update && download; }
  ) >&2
  for package in packages/*.deb; do dpkg -x "$package" debian; done
  rm -r packages

  ln -s "$programs"/conda/bin/{kube*,helm,coredns} bin/
  ln -s "$programs"/debian/usr/bin/{containerd*,ctr,etcd,catatonit} "$programs/debian/usr/sbin/runc" bin/
  libraries=$programs/debian/usr/lib/$(uname -m)-linux-gnu
  for name in ip{,6}tables{,-save,-restore}; do
    cat >"bin/$name" <<END
#!/bin/sh
export LD_LIBRARY_PATH="$libraries" XTABLES_LIBDIR="$libraries/xtables"
exec "$programs/debian/usr/sbin/xtables-legacy-multi" $name "\$@"
END
    chmod +x "bin/$name"
  done
  touch complete
fi
echo "$programs"
