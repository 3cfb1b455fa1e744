#!/bin/sh
# Builds Filebeat from its Go module. That takes some minutes.
set -eu
beats=github.com/elastic/beats/v7
version=v7.0.0-alpha2.0.20260604204725-a6d4c42eeb5a # Filebeat 9.5.0; releases after 7 have no module version
go mod init filebeat
go mod download "$beats@$version"
# Go ignores the replacements of a dependency, so they are copied.
sed -n '/^replace (/,/^)/p' "$(go list -m -f '{{.GoMod}}' "$beats@$version")" >>go.mod
go mod edit -require "$beats@$version"
CGO_ENABLED=0 go build -mod=mod -gcflags='all=-N -l' -ldflags='-s -w' -o filebeat "$beats/filebeat"
