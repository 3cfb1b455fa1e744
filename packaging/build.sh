#!/bin/sh
# Builds the binary of releases and images as the file $1, with the version $2 and the commit $3.
# GOOS and GOARCH choose the platform.
set -eu
to=$1 version=$2 commit=$3

# The image must stay under 30 MB. So packages that no batch passes through are built without
# inlining, and functions are aligned to 8 bytes instead of 32. Redis's package has a thousand
# commands that Oncegate never calls; its protocol is in another one. HTTP/2 is left out: none of
# Oncegate's servers speaks it, and registries and token endpoints all answer HTTP/1.1.
set --
for cold in \
  ./cmd/... ./internal/audit/... ./internal/certs ./internal/config ./internal/credentials ./internal/faults \
  ./internal/input ./internal/properties ./proxy/internal/listen ./upstream/internal/dial ./upstream/internal/sasl \
  github.com/redis/go-redis/v9 github.com/redis/go-redis/v9/maintnotifications/... \
  crypto/x509 encoding/asn1 encoding/gob encoding/json encoding/xml net/http/... \
  github.com/aws/... github.com/google/nftables/... github.com/IBM/sarama github.com/jcmturner/... \
  github.com/prometheus/... github.com/twmb/avro/... \
  github.com/twmb/franz-go/pkg/kadm github.com/twmb/franz-go/pkg/kfake github.com/twmb/franz-go/pkg/kgo \
  github.com/xdg-go/... github.com/mdlayher/... golang.org/x/oauth2/... software.sslmate.com/... \
  google.golang.org/protobuf/internal/... google.golang.org/protobuf/reflect/...; do
  set -- "$@" "-gcflags=$cold=-l"
done
CGO_ENABLED=0 go build -trimpath -tags nethttpomithttp2 "$@" \
  -ldflags "-s -w -funcalign=8 -X main.version=$version -X main.commit=$commit" -o "$to" ./cmd/oncegate
