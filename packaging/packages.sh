#!/usr/bin/env bash
# Builds the archives and the Debian packages in the folder $1, with the version $2 and the commit $3,
# for the platforms that follow, such as linux/amd64. It takes the files as they are, committed or not.
#
# It needs only Go, GNU's tar and coreutils, and the modules that are in the binary.
set -euo pipefail
mkdir -p "$1"
to=$(cd "$1" && pwd)
export VERSION=$2
commit=$3
shift 3
cd "$(dirname "$0")/.."
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The man page asks the program. This machine's released binary answers, so that nothing is compiled twice.
host=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
echo "== compiling for $host; with empty caches, each platform takes some minutes"
GOOS=${host%/*} GOARCH=${host#*/} packaging/build.sh "$work/oncegate" "$VERSION" "$commit"
echo "== writing the man page and the manual"
packaging/man.sh "$work/oncegate" >"$work/oncegate.1"
packaging/manual.sh "$work/manual"

for platform; do
  export GOOS=${platform%/*} GOARCH=${platform#*/}
  name=oncegate_${VERSION}_${GOOS}_$GOARCH
  root=$work/$name
  mkdir "$root"
  if [ "$platform" = "$host" ]; then
    cp "$work/oncegate" "$root/"
  else
    echo "== compiling for $platform"
    packaging/build.sh "$root/oncegate" "$VERSION" "$commit"
  fi
  echo "== packing $name"
  CGO_ENABLED=0 packaging/licenses.sh "$root/licenses"
  cp -R "$work/oncegate.1" packaging/completion "$work/manual"/* "$root/"
  packaging/tar.sh -C "$work" "$name" | gzip -n >"$to/$name.tar.gz"
  if [ "$GOOS" = linux ]; then
    packaging/deb.sh "$root" "$work/manual" "$GOARCH" >"$to/oncegate_${VERSION}_$GOARCH.deb"
  fi
done
