#!/bin/sh
# Fetches Spark into jars/, and compiles the job.
set -eu
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=jars
javac -Xlint:all,-path,-classfile -Werror -proc:none -cp 'jars/*' -d . Charges.java
