#!/usr/bin/env bash
# Builds a release in dist/: archives, Debian packages, SBOMs, the image as an OCI archive, the
# chart, notes and checksums. It needs neither root nor Docker.
#
# The version is the tag of the commit that is checked out. Without a tag, it is the chart's.
# PLATFORMS limits the platforms, as in PLATFORMS=linux/amd64.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "FAILED: $*" >&2; exit 1; }
known="linux/amd64 linux/arm64 darwin/amd64 darwin/arm64"
platforms=$(tr ', ' '\n\n' <<<"${PLATFORMS:-$known}" | sort -u | xargs)
for platform in ${platforms:-none}; do
  [[ " $known " = *" $platform "* ]] || fail "PLATFORMS has $platform; known are $known"
done
[ -z "$(git status --porcelain)" ] || fail "some changes are not committed"
if tag=$(git describe --tags --exact-match --match 'v[0-9]*' 2>/dev/null); then
  VERSION=${tag#v}
  notes=$(packaging/notes.sh "$VERSION")
else
  VERSION=$(sed -n 's/^version: //p' charts/oncegate/Chart.yaml)
  [[ $VERSION = *-dev ]] || fail "this commit has no tag such as v1.2.3, and the chart's version $VERSION does not end with -dev"
  echo "this commit has no tag such as v1.2.3, so the version is $VERSION"
  notes=$(packaging/notes.sh Unreleased 2>/dev/null) || notes="The changelog has no changes since the last release."
fi
commit=$(git rev-parse HEAD)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) # so that a second build gives the same files
export VERSION SOURCE_DATE_EPOCH

rm -rf dist
mkdir dist
echo "$notes" >dist/notes.md

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -C packaging/tools -o "$work/tools/" tool
chart_tools=$(test/chart/tools.sh)
go build -o "$work/tools/oncegate" ./cmd/oncegate # for this machine
packaging/man.sh "$work/tools/oncegate" >"$work/oncegate.1"
export MANUAL=$work/manual
packaging/manual.sh "$MANUAL"
find "$MANUAL" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +

# Prints a tar file that does not depend on who made it, or when.
archive() { tar --sort=name --owner=0 --group=0 --numeric-owner --mode=u+w,go=rX --mtime="@$SOURCE_DATE_EPOCH" -c "$@"; }
# Packs a folder in $work as dist/$2.
pack() { archive -C "$work" "$1" | gzip -n >"dist/$2"; }

images=()
for platform in $platforms; do
  export GOOS=${platform%/*} GOARCH=${platform#*/}
  name=oncegate_${VERSION}_${GOOS}_$GOARCH
  export ROOT=$work/$name
  echo "== $name"
  packaging/build.sh "$ROOT/oncegate" "$VERSION" "$commit"
  CGO_ENABLED=0 packaging/licenses.sh "$ROOT/licenses"
  cp -r "$work/oncegate.1" packaging/completion "$MANUAL"/* "$ROOT/"
  "$work/tools/cyclonedx-gomod" bin -json -noserial -notimestamp -version "v$VERSION" -output "dist/$name.cdx.json" "$ROOT/oncegate"
  find "$ROOT" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
  pack "$name" "$name.tar.gz"
  if [ "$GOOS" = linux ]; then
    "$work/tools/nfpm" package --config packaging/nfpm.yaml --packager deb --target "dist/oncegate_${VERSION}_$GOARCH.deb"
    images+=("$GOARCH=$ROOT")
  fi
done
if [ ${#images[@]} -gt 0 ]; then
  "$work/tools/image" -version "$VERSION" -commit "$commit" -time "$SOURCE_DATE_EPOCH" -o "$work/image" "${images[@]}"
  (cd "$work/image" && archive blobs index.json oci-layout) >"dist/oncegate_${VERSION}_oci.tar"
fi
"$chart_tools/helm" package charts/oncegate --version "$VERSION" --app-version "$VERSION" --destination "$work"
tar -C "$work" -xmzf "$work/oncegate-$VERSION.tgz"
pack oncegate "oncegate-$VERSION.tgz"

(cd dist && sha256sum oncegate* >checksums.txt)
ls -l dist
