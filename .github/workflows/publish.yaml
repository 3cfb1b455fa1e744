# Publishes a tag. It needs the repository's variable REGISTRY, such as registry.example.com/team,
# and one of these logins:
#
# - the secrets REGISTRY_USER and REGISTRY_PASSWORD;
# - for ghcr.io, nothing: GitHub's own token is used;
# - your cloud's login step, at the place that is marked below. ECR's password lasts only 12 hours,
#   so it can't be a secret.
name: Publish

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read
  packages: write # for ghcr.io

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
      # A cloud's login step goes here. With OpenID Connect, it needs the permission `id-token: write`.
      - name: Log in
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          : "${REGISTRY:?is not among the variables}"
          address=${REGISTRY,,}
          address=${address#*://}
          host=${address%%/*}
          if [ -n "$REGISTRY_USER$REGISTRY_PASSWORD" ]; then
            : "${REGISTRY_USER:?is not among the secrets}" "${REGISTRY_PASSWORD:?is not among the secrets}"
            docker login "$host" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          elif [ "$host" = ghcr.io ]; then
            docker login "$host" --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
          else
            echo "There are no secrets REGISTRY_USER and REGISTRY_PASSWORD, so an earlier step must have logged in to $host."
          fi
      - name: Publish
        run: make publish PLATFORMS=linux/amd64,linux/arm64,darwin/amd64,darwin/arm64 # the artifact has all archives
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/
