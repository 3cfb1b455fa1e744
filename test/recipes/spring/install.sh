#!/bin/sh
# Fetches Spring Kafka into jars/, and compiles the application.
set -eu
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=jars
javac -Xlint:all -Werror -cp 'jars/*' -d . Payments.java
