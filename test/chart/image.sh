#!/usr/bin/env bash
# Builds the image from the Dockerfile with buildah. It needs no registry, since it makes
# the base image itself. Then it runs the image as its user, with a read-only root.
set -euo pipefail
cd "$(dirname "$0")/../.."

test/install.sh buildah=buildah curl=curl
test/install.sh /bin/busybox=busybox-static

fail() { echo "FAILED: $*" >&2; exit 1; }
out=$(mktemp -d)
pid=
container=
finish() {
  [ -z "$pid" ] || kill "$pid" 2>/dev/null || true
  [ -z "$container" ] || b umount "$container" >/dev/null || true
  rm -rf "$out"
}
trap finish EXIT
# buildah gets its own storage, so that no image on the machine is used or left behind.
b() { buildah --root "$out/storage" --runroot "$out/run" --storage-driver vfs "$@"; }

echo "== base image, made from the installed Go"
pinned=$(sed -n 's/^ARG GO_VERSION=//p' Dockerfile)
[[ $pinned =~ ^[0-9.]+@sha256:[0-9a-f]{64}$ ]] || fail "the base image is not pinned by its digest: $pinned"
go_version=${pinned%@*}
base=$(b from scratch)
root=$(b mount "$base")
mkdir -p "$root"/{bin,etc/ssl/certs,usr/local,tmp,root,go}
cp "$(readlink -f "$(command -v busybox)")" "$root/bin/busybox"
for command in sh cp mkdir rm cat find sort; do ln -s busybox "$root/bin/$command"; done
cp -L /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
cp -a "$(go env GOROOT)" "$root/usr/local/go"
b config --env PATH=/usr/local/go/bin:/bin --env GOPATH=/go --env GOTOOLCHAIN=local --env GOFLAGS=-buildvcs=false "$base"
b umount "$base" >/dev/null
b commit -q "$base" "docker.io/library/golang:$go_version" >/dev/null
b rm "$base" >/dev/null

echo "== build"
commit=$(git rev-parse HEAD)
b bud --isolation chroot --pull-never --format docker -q \
  --platform "linux/$(go env GOARCH)" \
  -v "$(go env GOMODCACHE):/go/pkg/mod" -v "$(go env GOCACHE):/root/.cache/go-build" \
  --build-arg GO_VERSION="$go_version" --build-arg VERSION=1.2.3-test --build-arg COMMIT="$commit" -t oncegate . >/dev/null

echo "== what is in it"
b inspect --type image --format '{{.Docker.Config.User}} {{.Docker.Config.Entrypoint}} {{index .Docker.Config.Labels "org.opencontainers.image.version"}} {{index .Docker.Config.Labels "org.opencontainers.image.revision"}}' oncegate >"$out/config"
cat "$out/config"
echo
[ "$(cat "$out/config")" = "65532:65532 [/oncegate] 1.2.3-test $commit" ] || fail "user, entry point or labels are wrong"
container=$(b from --pull-never oncegate)
image=$(b mount "$container")
find "$image" -type f ! -path "$image/licenses/*" -printf '%P %s\n' | sort | tee "$out/files"
[ "$(cut -d' ' -f1 "$out/files" | paste -sd' ')" = "etc/ssl/certs/ca-certificates.crt oncegate" ] || fail "the image holds unexpected files"
size=$(find "$image" -type f -printf '%s\n' | awk '{ all += $1 } END { print all }')
echo "$size bytes, with the licences"
[ "$size" -le 45000000 ] || fail "the image has more than 45 MB"
modules=0
while read -r module; do
  find "$image/licenses/$module" -type f -size +0 2>/dev/null | grep -q . || fail "there is no licence of $module"
  modules=$((modules + 1))
done < <(go version -m "$image/oncegate" | awk '$1 == "dep" { print $2 "@" $3 }' |
  sed 's/[A-Z]/!\L&/g') # as Go's cache of modules writes capitals
[ "$modules" -gt 10 ] || fail "the binary names only $modules modules"
[ -s "$image/licenses/LICENSE" ] && [ -s "$image/licenses/go/LICENSE" ] || fail "Oncegate's licence or Go's is missing"
echo "licences of $modules modules"
! readelf -l "$image/oncegate" 2>/dev/null | grep -q INTERP || fail "the binary is not static"

echo "== run"
# Like a container runtime, this uses the image as a read-only root, and runs as its user.
in_image() {
  unshare -m sh -c 'mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && exec chroot --userspec=65532:65532 "$0" "$@"' "$image" "$@"
}
in_image /oncegate version | tee "$out/version"
[ "$(cat "$out/version")" = "oncegate 1.2.3-test (${commit:0:12})" ] || fail "it prints another version"

# As in a pod, only the volume for STATE_DIR can be written.
mkdir -p "$image/var/lib/oncegate"
mkdir -m 0777 "$out/state"
port=$(shuf -i 20000-30000 -n 1)
admin=127.0.0.1:$((port + 200))
env -i UPSTREAM_BROKERS=127.0.0.1:1 LISTEN_ADDRESS=127.0.0.1:$port ADMIN_ADDRESS=$admin DRAIN_TIMEOUT=5s STATE_DIR=/var/lib/oncegate \
  unshare -m sh -c 'mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && mount --bind "$1" "$0/var/lib/oncegate" && exec chroot --userspec=65532:65532 "$0" /oncegate' "$image" "$out/state" 2>"$out/log" &
pid=$!
for _ in $(seq 100); do
  curl -sf "http://$admin/livez" >"$out/livez" && break
  kill -0 "$pid" 2>/dev/null || { cat "$out/log"; fail "it ended"; }
  sleep 0.1
done
grep -q ok "$out/livez" || { cat "$out/log"; fail "/livez does not answer"; }
echo "/livez: $(cat "$out/livez")"
code=$(curl -s -o "$out/readyz" -w '%{http_code}' "http://$admin/readyz")
echo "/readyz: $code $(cat "$out/readyz")"
[ "$code" = 503 ] || fail "/readyz says that Kafka answers"
ADMIN_ADDRESS=$admin in_image /oncegate check --live || fail "the probe for pods in a mesh fails"
grep -E '^(Uid|VmRSS)' "/proc/$pid/status"
[ "$(awk '/^Uid/ { print $2 }' "/proc/$pid/status")" = 65532 ] || fail "it runs as another user"
[ "$(awk '/^VmRSS/ { print $2 }' "/proc/$pid/status")" -le 40960 ] || fail "it takes more than 40 MiB at rest"

kill -TERM "$pid"
code=0
wait "$pid" || code=$?
pid=
[ "$code" = 0 ] || { cat "$out/log"; fail "it ended with $code after SIGTERM"; }
echo "exit code after SIGTERM: $code"
find "$out/state" -type f -printf 'STATE_DIR holds %P, user %U\n' | tee "$out/journal"
grep -q 'user 65532$' "$out/journal" || { cat "$out/log"; fail "it keeps nothing in STATE_DIR"; }
