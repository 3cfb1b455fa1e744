#!/usr/bin/env bash
# Prints the archive of the Helm chart, with the version VERSION. `helm package` would do the same,
# but to build Helm takes longer than the whole release.
set -euo pipefail
here=$(dirname "$0")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp -R "$here/../charts/oncegate" "$work/"
rm -r "$work/oncegate/tests" # as .helmignore says
sed -i "s/^version: .*/version: $VERSION/; s/^appVersion: .*/appVersion: \"$VERSION\"/" "$work/oncegate/Chart.yaml"
"$here/tar.sh" -C "$work" oncegate | gzip -n
