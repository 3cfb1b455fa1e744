#!/usr/bin/env bash
# Downloads a Debian package without installing it: install.sh PACKAGE. With it come the packages
# of the same program that it depends on, and all others that it needs and this machine lacks.
set -euo pipefail
export LC_ALL=C

download() {
  local own lacking
  # For postgresql, these are the server and its client. For rsyslog-kafka, also rsyslog.
  own=$(apt-cache depends --recurse --important "$1" | grep -E "^(${1%%-*}(-client)?(-[0-9]+)?|$1)$") &&
    lacking=$(apt-get install --simulate --no-install-recommends "$1" | awk '$1 == "Inst" { print $2 }') &&
    printf '%s\n' "$own" "$lacking" | sort -u | xargs apt-get download
}

as_root=()
[ "$(id -u)" = 0 ] || as_root=(sudo -n) # asks for no password
download "$1" || { "${as_root[@]}" apt-get update -q && download "$1"; }
