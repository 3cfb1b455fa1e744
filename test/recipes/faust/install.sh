#!/bin/sh
# Installs Faust into venv/. The application is in the recipe.
set -eu
python3 -m venv venv
venv/bin/pip install -q -r requirements.txt
