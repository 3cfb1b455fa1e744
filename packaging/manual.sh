#!/usr/bin/env bash
# Copies what an operator reads into the new folder $1: the manual, its examples, the alerts and the
# dashboard. Each file keeps its path, so the links work as they do in the repository. A link to
# any other file becomes its text and its path.
set -euo pipefail
mkdir "$1"
to=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

# Of the pages for contributors, the measurements help to size a sidecar.
cp -R --parents README.md CHANGELOG.md SECURITY.md docs/*.md docs/{images,reference} docs/dev/measurements.md \
  examples charts/oncegate/{README.md,files} "$to/"

cd "$to"
find . -name '*.md' | while read -r page; do
  # Links with a colon lead to the web.
  { grep -oE '\]\([^):# ]+[)#]' "$page" || true; } | sed 's/^..//; s/.$//' | sort -u | while read -r target; do
    path=$(realpath -m --relative-to=. "$(dirname "$page")/$target")
    [ -e "$path" ] || sed -E -i "s,!?\[([^][]*)\]\(${target//./\\.}(#[^)]*)?\),\1 ($path in the source),g" "$page"
  done
done
