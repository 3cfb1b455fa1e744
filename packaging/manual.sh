#!/bin/sh
# Copies the manual into the new folder $1, with every file that it links to. Each file keeps
# its path, so the links work as they do in the repository. Nothing of test/ is copied: a link
# to it becomes its text and its path.
set -eu
mkdir "$1"
to=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

cp -R README.md CHANGELOG.md CONTRIBUTING.md docs examples "$to/"
for page in README.md CHANGELOG.md CONTRIBUTING.md docs/*.md docs/*/*.md examples/*/README.md charts/oncegate/README.md; do
  folder=$(dirname "$page")
  # Links with a colon lead to the web.
  grep -oE '\]\([^):# ]+[)#]' "$page" | grep -vE '^\]\((\.\./)*test/' | sed 's/^..//; s/.$//' | while read -r target; do
    path=$folder/${target%/}
    mkdir -p "$to/$(dirname "$path")"
    cp -R "$path" "$to/$(dirname "$path")/"
  done
done
find "$to" -name '*.md' -exec sed -E -i 's,!?\[([^][]*)\]\((\.\./)*(test/[^)#]*)[^)]*\),\1 (\3 in the source),g' {} +
