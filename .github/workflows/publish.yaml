# Publishes a tag. It needs the repository's variable REGISTRY, such as registry.example.com/team,
# and the secrets REGISTRY_USER and REGISTRY_PASSWORD.
name: Publish

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: publish-${{ github.ref }}

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # a release takes nothing from other runs
      - name: Log in
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          : "${REGISTRY:?is not among the variables}" "${REGISTRY_USER:?is not among the secrets}" "${REGISTRY_PASSWORD:?is not among the secrets}"
          address=${REGISTRY#*://}
          host=${address%%/*}
          docker login "${host,,}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
      - run: make publish
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/
