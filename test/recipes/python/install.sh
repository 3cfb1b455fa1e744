#!/bin/sh
# Installs the libraries into venv/, and compiles each version of the Protobuf schema.
set -eu
python3 -m venv venv
venv/bin/pip install -q -r requirements.txt
for version in 1 2; do
  venv/bin/python -m grpc_tools.protoc -I. --descriptor_set_out="order-$version.pb" "order-$version.proto"
done
