#!/usr/bin/env bash
# Writes an image that holds only a static program, in the form of `docker save`:
#
#   pack.sh PROGRAM NAME:TAG ARCHIVE [ARGUMENT]
set -euo pipefail
program=$1 name=$2 archive=$3 argument=${4:+, \"$4\"}

work=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf "$work"' EXIT
install -m 755 "$program" "$work/program"
tar -C "$work" -cf "$work/layer.tar" program
digest=$(sha256sum "$work/layer.tar" | cut -d' ' -f1)
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
cat >"$work/config.json" <<END
{"os": "linux", "architecture": "$architecture", "config": {"Entrypoint": ["/program"$argument]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]}}
END
echo "[{\"RepoTags\": [\"$name\"], \"Config\": \"config.json\", \"Layers\": [\"layer.tar\"]}]" >"$work/manifest.json"
tar -C "$work" -cf "$archive" manifest.json config.json layer.tar
