#!/bin/sh
# Copies the licences of Oncegate, of Go and of every module in the binary to the
# folder $1. Most of them ask to be passed on with the binary. Many modules have the
# same text, byte for byte. It is copied once, and the other files say where it is.
set -eu
export LC_ALL=C # the order decides which file gets the text
mkdir -p "$1/go"
cp LICENSE "$1/"
cache=$(go env GOMODCACHE)
modules=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Dir}}{{end}}{{end}}' ./cmd/oncegate | sort -u)
# This module has Go's own licence. The packages of Debian and others leave it out of GOROOT.
cp "$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE" "$1/go/"
echo "$modules" | xargs -I FOLDER find FOLDER -type f ! -name '*.go' ! -path '*/.github/*' \
  \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' -o -iname 'patents*' \) |
  sort | tr '\n' '\0' | xargs -0 sha256sum | sort -s -k1,1 |
  while read -r sum file; do
    name=${file#"$cache"/}
    mkdir -p "$1/${name%/*}"
    if [ "$sum" = "${copied:-}" ]; then
      echo "This file has the same text as $first, in the folder of licences." >"$1/$name"
    else
      cp "$file" "$1/$name"
      copied=$sum first=$name
    fi
  done
