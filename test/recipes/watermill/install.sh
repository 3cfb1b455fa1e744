#!/bin/sh
# Builds the application.
set -eu
go build -o shop .
