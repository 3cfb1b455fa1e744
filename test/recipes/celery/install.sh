#!/bin/sh
# Installs Celery into venv/.
set -eu
python3 -m venv venv
venv/bin/pip install -q -r requirements.txt
