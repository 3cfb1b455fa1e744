#!/bin/sh
# Builds the binary of releases and images as the file $1, with the version $2 and the commit $3.
# GOOS and GOARCH choose the platform.
set -eu
to=$1 version=$2 commit=$3

# The image must stay under 30 MB. So only the packages that do most work for a batch are built with
# inlining, and functions are not padded. Redis's package has a thousand
# commands that Oncegate never calls; its protocol is in another one. HTTP/2 is left out: none of
# Oncegate's servers speaks it, and registries and token endpoints all answer HTTP/1.1.
set --
for cold in \
  ./cmd/... ./internal/audit/... ./internal/config/certs ./internal/config ./internal/config/credentials ./internal/socket/faults \
  ./internal/config/input ./internal/config/properties ./proxy/internal/conn/listen ./upstream/internal/dial ./upstream/internal/sasl \
  ./internal/store/deadletter/... ./internal/kafka/kafkalog ./internal/config/oauth ./internal/socket/ports ./internal/config/secrets ./upstream \
  ./proxy/internal/conn/login ./proxy/internal/report/notices ./proxy/internal/report/roster \
  ./internal/report/counts ./internal/report/retries ./internal/store/keystore ./internal/ids/replay ./internal/kafka/resolver ./internal/ids/sizing \
  ./proxy ./proxy/internal/conn/endpoint ./proxy/internal/produce/ask ./proxy/internal/ids/passthrough ./proxy/internal/writer/resolve \
  ./dedup/stamp ./dedup/emulate ./upstream/internal/emulator \
  crypto/ecdh crypto/ecdsa crypto/elliptic crypto/rsa crypto/tls crypto/hpke crypto/x509/... encoding/pem encoding/csv flag log/... math/big \
  mime/... regexp/... text/... html/... database/... os/exec os/user expvar runtime/pprof vendor/golang.org/x/... \
  golang.org/x/crypto/... golang.org/x/net/... golang.org/x/text/... go.uber.org/zap/... google.golang.org/protobuf/... \
  github.com/dgraph-io/... github.com/rcrowley/... github.com/hashicorp/... github.com/caarlos0/... github.com/redis/... \
  ./dedup/cold ./proxy/internal/ids/keyed/firstwrite ./internal/ids/identity ./internal/store/journal ./internal/ids/match ./proxy/internal/conn/relay/pacing \
  ./proxy/internal/ids/keyed ./proxy/internal/ids/keying ./proxy/internal/retries/receipts ./proxy/internal/retries/writers \
  ./dedup/keys ./proxy/internal/retries/stamping ./proxy/internal/produce/step ./proxy/internal/conn/budget \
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
  -ldflags "-s -w -funcalign=1 -X main.version=$version -X main.commit=$commit" -o "$to" ./cmd/oncegate
