#!/bin/sh
# Warns if Go is older than the toolchain of go.mod. Go fetches that one by itself, unless
# GOTOOLCHAIN=local is set, as in the packages of some distributions.
set -eu
cd "$(dirname "$0")/.."
want=$(sed -n 's/^toolchain //p' go.mod)
have=$(go env GOVERSION | grep -oE 'go[0-9][0-9a-z.]*' | head -n 1)
if ! printf '%s\n' "$want" "$have" | sort -C -V; then
  echo "WARNING: this build uses $have, which is older than $want in go.mod. The binary lacks the security fixes since then. To get them, build with GOTOOLCHAIN=$want." >&2
fi
