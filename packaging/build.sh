#!/bin/sh
# Builds the binary of releases and images as the file $1, with the version $2 and the commit $3.
# GOOS and GOARCH choose the platform.
set -eu
to=$1 version=$2 commit=$3

# HTTP/2 is left out: none of Oncegate's servers speaks it, and registries and token endpoints all answer HTTP/1.1.
CGO_ENABLED=0 go build -trimpath -tags nethttpomithttp2 \
  -ldflags "-s -w -X main.version=$version -X main.commit=$commit" -o "$to" ./cmd/oncegate
