#!/usr/bin/env bash
# Makes a clone in the new folder $1, whose last commit has the files of this tree as they are.
# Tests build releases there: a release wants all changes committed, and replaces dist/.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")

git -c advice.detachedHead=false clone --quiet --shared "$root" "$1"
cd "$1"
git --work-tree="$root" add --all
git diff --cached --quiet ||
  git -c user.name=test -c user.email=test@example.invalid -c commit.gpgSign=false commit --quiet --no-verify -m "Changes that are not committed"
git reset --quiet --hard
git clean --quiet --force -d # files that the tree no longer has
