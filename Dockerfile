# GO_VERSION is the version of Go's image, with its digest. To update it,
# copy the Digest that this command prints:
#   docker buildx imagetools inspect golang:1.27.4
ARG GO_VERSION=1.27.4@sha256:5e8afd493a7124a8586e134d9b532731161d4b9becf9dee5a5956b107426f93d

# This stage runs on the platform of the build machine, and compiles for the target.
FROM --platform=$BUILDPLATFORM golang:${GO_VERSION} AS build
WORKDIR /src
# If go.mod names a newer toolchain, Go fetches that one, and verifies its checksum.
ENV GOTOOLCHAIN=auto
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETOS
ARG TARGETARCH
ARG VERSION=dev
ARG COMMIT=unknown
ENV CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH
RUN packaging/build.sh /oncegate "$VERSION" "$COMMIT"
RUN packaging/licenses.sh /licenses
# Any user can write to a volume that is mounted here for STATE_DIR. It is no default, since without a volume a kill can lose it.
RUN mkdir -p /state/var/lib/oncegate && chmod 1777 /state/var/lib/oncegate

# The image holds only the binary, CA certificates, licences and a directory for state. `make release` writes the
# same image without Docker, by packaging/tools/image.
#   docker build --build-arg VERSION=1.2.3 --build-arg COMMIT=$(git rev-parse HEAD) -t oncegate .
FROM scratch
ARG VERSION=dev
ARG COMMIT=unknown
LABEL org.opencontainers.image.title="oncegate" \
      org.opencontainers.image.description="Idempotence in front of a Kafka cluster" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$COMMIT"
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /licenses /licenses
COPY --from=build /oncegate /oncegate
COPY --from=build /state/ /
# A number, not a name: for runAsNonRoot, Kubernetes can't look up a name, since
# the image has no /etc/passwd.
USER 65532:65532
HEALTHCHECK --interval=10s --timeout=5s CMD ["/oncegate", "check"]
ENTRYPOINT ["/oncegate"]
