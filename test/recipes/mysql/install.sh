#!/bin/sh
# Fetches MySQL's server and client from conda-forge into env/.
set -eu
micromamba create --quiet --yes --prefix "$PWD/env" --override-channels --channel conda-forge mysql-server=9.6.0 mysql-client=9.6.0
