package main

import (
	"archive/tar"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// written writes a layout for two platforms, and returns their index.
func written(t *testing.T) v1.ImageIndex {
	var platforms []string
	for _, architecture := range []string{"amd64", "arm64"} {
		root := t.TempDir()
		err := os.CopyFS(root, fstest.MapFS{"oncegate": {Data: []byte(architecture)}, "licenses/go/LICENSE": {Data: []byte("free")}, "README.md": {}})
		if err != nil {
			t.Fatal(err)
		}
		platforms = append(platforms, architecture+"="+root)
	}
	folder := filepath.Join(t.TempDir(), "image")
	if err := (&release{"1.2.3", "abc", time.Unix(1700000000, 0)}).write(folder, platforms); err != nil {
		t.Fatal(err)
	}
	top := must(layout.ImageIndexFromPath(folder))
	entries := must(top.IndexManifest()).Manifests
	if len(entries) != 1 || entries[0].Annotations["org.opencontainers.image.ref.name"] != "1.2.3" {
		t.Fatalf("the layout has %+v", entries)
	}
	return must(top.ImageIndex(entries[0].Digest))
}

func TestEachPlatformHasItsBinary(t *testing.T) {
	t.Parallel()
	index := written(t)
	if err := validate.Index(index); err != nil {
		t.Fatal(err)
	}
	if must(index.Digest()) != must(written(t).Digest()) {
		t.Error("a second build gives another image")
	}
	images := must(index.IndexManifest()).Manifests
	if len(images) != 2 {
		t.Fatalf("the index has %+v", images)
	}
	for _, one := range images {
		var files []string
		for in := tar.NewReader(mutate.Extract(must(index.Image(one.Digest)))); ; {
			h, err := in.Next()
			if err == io.EOF {
				break
			}
			if must(h, err).Typeflag == tar.TypeDir {
				continue
			}
			content := must(io.ReadAll(in))
			if x509.NewCertPool().AppendCertsFromPEM(content) {
				content = []byte("CAs")
			}
			files = append(files, fmt.Sprintf("%s %o %s", h.Name, h.Mode, content))
		}
		want := "etc/ssl/certs/ca-certificates.crt 644 CAs, licenses/go/LICENSE 644 free, oncegate 755 " + one.Platform.Architecture
		if got := strings.Join(files, ", "); got != want {
			t.Errorf("%v has %s", one.Platform, got)
		}
	}
}

// The last stage of the Dockerfile has the same settings, and no others.
func TestSameAsTheDockerfile(t *testing.T) {
	t.Parallel()
	c := (&release{version: "$VERSION", commit: "$COMMIT"}).config()
	list := func(words []string) string { return strings.ReplaceAll(string(must(json.Marshal(words))), ",", ", ") }
	want := map[string]bool{
		"USER " + c.User: true, "ENTRYPOINT " + list(c.Entrypoint): true,
		fmt.Sprintf("HEALTHCHECK --interval=%v --timeout=%v CMD %s", c.Healthcheck.Interval, c.Healthcheck.Timeout, list(c.Healthcheck.Test[1:])): true,
	}
	for name, value := range c.Labels {
		want[fmt.Sprintf("%s=%q", name, value)] = true
	}
	_, stage, _ := strings.Cut(string(must(os.ReadFile("../../../Dockerfile"))), "\nFROM scratch\n")
	for line := range strings.Lines(stage) {
		line = strings.Trim(strings.TrimPrefix(line, "LABEL"), " \\\n")
		if word, _, _ := strings.Cut(line, " "); word == "#" || word == "ARG" || word == "COPY" {
			continue
		}
		if !want[line] {
			t.Errorf("only the Dockerfile has %s", line)
		}
		delete(want, line)
	}
	for line := range want {
		t.Errorf("the Dockerfile lacks %s", line)
	}
}
