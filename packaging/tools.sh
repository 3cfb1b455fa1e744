#!/bin/sh
# Builds programs of the module in packaging/tools, such as ./publish, into the folder $1, which is an absolute path.
set -eu
to=$1
shift

# With other flags than those of build.sh, Go would compile its standard library once more.
CGO_ENABLED=0 go build -C "$(dirname "$0")/tools" -trimpath -o "$to/" "$@"
