#!/bin/sh
# Fetches and unpacks Apicurio Registry.
set -eu
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
  -Dartifact=io.apicurio:apicurio-registry-app:3.3.3:tar.gz:all -DoutputDirectory=.
tar -xzf ./*.tar.gz
rm ./*.tar.gz
