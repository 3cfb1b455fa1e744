#!/usr/bin/env bash
# Tests the chart with real pods. The arguments are flags of a test, such as -test.run=TestJobs.
#
# It starts a node of its own, unless these variables name a cluster that is only for tests:
#
#   PODS_KUBECONFIG  the cluster's kubeconfig; KUBECONFIG and ~/.kube are never used
#   PODS_HOST        an IP address of this machine that pods can reach
#   PODS_LOAD        a command that gives the nodes an image; it gets the archive as its last argument
#
# PODS_REVISION tests the chart and the image of a commit instead of those of this tree.
set -euo pipefail
cd "$(dirname "$0")"
root=$(realpath ../..)

# The release from which the upgrade starts.
earlier=965a731

if [ -n "${PODS_KUBECONFIG:-}" ]; then
  : "${PODS_HOST:?is needed with PODS_KUBECONFIG}" "${PODS_LOAD:?is needed with PODS_KUBECONFIG}"
  PODS_KUBECONFIG=$(cd "$OLDPWD" && realpath -e "$PODS_KUBECONFIG")
  cluster=()
else
  lacks=$(node/lacks.sh)
  if [ -z "$lacks" ] && ! node/programs.sh >/dev/null; then lacks="its programs can't be downloaded"; fi
  if [ -n "$lacks" ]; then
    echo "*** NOT RUN: make pods can't start a node here: $lacks. docs/dev/testing.md says how to use kind." | tee -a "${NOT_RUN_FILE:-/dev/null}"
    exit 0
  fi
  cluster=(setpriv --pdeathsig TERM node/with.sh) # the node goes when this script is killed
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Writes image.tar to the folder $1, from the OCI layout in $1/image. A registry would give the image its name.
name_image() {
  sed -i "s|\"org.opencontainers.image.ref.name\": *\"\([^\"]*\)\"|\"io.containerd.image.name\": \"registry.example.com/oncegate:\1\", &|" "$1/image/index.json"
  tar -C "$1/image" -cf "$1/image.tar" blobs index.json oci-layout
  rm -r "$1/image"
}

# Writes the chart and the image of the source in $1 to the folder $2. Its commit is $3, and $4 is
# added to the image's tag. The release script of an earlier commit may be unable to write an image.
build() (
  version=$(sed -n 's/^version: //p' "$1/charts/oncegate/Chart.yaml")$4
  mkdir -p "$2/charts"
  cd "$1"
  packaging/build.sh "$2/root/oncegate" "$version" "$3"
  CGO_ENABLED=0 packaging/licenses.sh "$2/root/licenses"
  "$root/packaging/tools.sh" "$work/tools" ./image
  "$work/tools/image" -version "$version" -commit "$3" -o "$2/image" "$(go env GOARCH)=$2/root"
  name_image "$2"
  cp -R charts/oncegate "$2/charts/"
  rm -r "${2:?}/root"
)

# Prints a folder of the cache with the chart and the image of a commit. $2 is added to the tag.
built() {
  local commit cache=${ONCEGATE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/oncegate}
  commit=$(git rev-parse --verify "$1^{commit}")
  local folder=$cache/pods-$commit$2
  if [ ! -d "$folder" ]; then
    mkdir -p "$cache" "$work/source"
    git -C "$root" archive "$commit" | tar -x -C "$work/source"
    build "$work/source" "$work/built" "$commit" "$2" >&2
    mv -T "$work/built" "$folder"
    rm -r "$work/source"
  fi
  echo "$folder"
}
shopt -s inherit_errexit

flags=(-app "$work/app.tar")
if [ -n "${PODS_REVISION:-}" ]; then
  current=$(built "$PODS_REVISION" "")
else
  PLATFORMS=linux/$(go env GOARCH)
  export PLATFORMS
  ../snapshot.sh "$work/clone"
  "$work/clone/packaging/release.sh"
  current=$work/current
  mkdir -p "$current"/{charts,image}
  tar -C "$current/charts" -xzf "$work"/clone/dist/oncegate-*.tgz
  tar -C "$current/image" -xf "$work"/clone/dist/oncegate_*_oci.tar
  name_image "$current"
  if [ -z "${PODS_KUBECONFIG:-}" ]; then
    # The tests of the manual run `make publish` in the node's network, which has no way out.
    ../install.sh docker-registry=docker-registry
    "$work/clone/packaging/tools.sh" "$work/tools" ./publish
    flags+=(-clone "$work/clone")
  fi
fi
flags+=(-current "$current")
if [[ " $* " != *" -test.short "* ]]; then
  release=$(built $earlier -earlier)
  flags+=(-earlier "$release")
fi
CGO_ENABLED=0 go build -trimpath -o "$work/app" ./app
./pack.sh "$work/app" test.invalid/app:1 "$work/app.tar"
go test -c -vet=off -o "$work/test" .
"$work/test" -fetch # the node has no way out

"${cluster[@]}" "$work/test" -test.v -test.timeout 60m -test.parallel 4 "${flags[@]}" "$@"
