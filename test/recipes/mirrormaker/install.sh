#!/bin/sh
# Fetches Kafka Connect and MirrorMaker 2 into jars/.
set -eu
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=jars
