#!/bin/sh
# Builds the binary of releases and images as the file $1, with the version $2 and the commit $3.
# GOOS and GOARCH choose the platform.
set -eu
to=$1 version=$2 commit=$3

# HTTP/2 is left out: none of Oncegate's servers speaks it, and registries and token endpoints all answer HTTP/1.1.
# OpenTelemetry's exporter imports gRPC, whose debug pages use text/template. The linker then keeps every exported method of
# the program, which takes 14 MB in the file, and 3 MiB or more of memory. grpcnotrace leaves these pages out.
CGO_ENABLED=0 go build -trimpath -tags nethttpomithttp2,grpcnotrace \
  -ldflags "-s -w -X main.version=$version -X main.commit=$commit" -o "$to" ./cmd/oncegate
