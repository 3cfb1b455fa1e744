#!/bin/sh
# Installs Fluentd and its Kafka plugin into gems/. That needs Ruby with its headers, and a C compiler.
set -eu
gem install --silent --no-document --install-dir gems fluentd:1.16.11 ruby-kafka:1.5.0 fluent-plugin-kafka:0.19.7
