#!/bin/sh
# Copies the manual into the new folder $1, with every file that it links to. Each file keeps
# its path, so the links work as they do in the repository.
set -eu
mkdir "$1"
to=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

cp -R README.md CHANGELOG.md CONTRIBUTING.md docs "$to/"
for page in README.md CHANGELOG.md CONTRIBUTING.md docs/*.md docs/dev/*.md; do
  folder=$(dirname "$page")
  # Links with a colon lead to the web.
  grep -oE '\]\([^):# ]+[)#]' "$page" | sed 's/^..//; s/.$//' | while read -r target; do
    path=$folder/${target%/}
    mkdir -p "$to/$(dirname "$path")"
    cp -R "$path" "$to/$(dirname "$path")/"
  done
done
