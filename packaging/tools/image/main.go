// Command image writes Oncegate's image as an OCI image layout, without root or a daemon. It is the
// image of the Dockerfile.
//
//	image -version 1.2.3 -commit SHA -time SECONDS -o FOLDER amd64=ROOT arm64=ROOT
//
// Each ROOT holds the binary oncegate and the folder licenses.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// release is what the images of all platforms have in common.
type release struct {
	version, commit string
	time            time.Time
}

func main() {
	var r release
	flag.StringVar(&r.version, "version", "dev", "the release's version")
	flag.StringVar(&r.commit, "commit", "unknown", "its commit")
	seconds := flag.Int64("time", 0, "the time of all files, in seconds since 1970")
	folder := flag.String("o", "", "the folder to write")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()
	if err := r.write(*folder, flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "image: %v\n", err)
		os.Exit(1)
	}
}

// write writes a layout with one entry: the index of the platforms' images, under the version.
func (r *release) write(folder string, platforms []string) error {
	if folder == "" || len(platforms) == 0 {
		return errors.New("it needs -o FOLDER, and arguments such as amd64=ROOT")
	}
	var index v1.ImageIndex = empty.Index
	for _, one := range platforms {
		architecture, root, ok := strings.Cut(one, "=")
		if !ok {
			return fmt.Errorf("%s is not ARCHITECTURE=ROOT", one)
		}
		image, err := r.image(architecture, os.DirFS(root))
		if err != nil {
			return fmt.Errorf("%s: %w", one, err)
		}
		platform := &v1.Platform{OS: "linux", Architecture: architecture}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	out, err := layout.Write(folder, empty.Index)
	if err != nil {
		return err
	}
	tag := strings.ReplaceAll(r.version, "+", "_") // a tag can't have a +
	return out.AppendIndex(index, layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": tag}))
}

func (r *release) image(architecture string, root fs.FS) (v1.Image, error) {
	files, err := r.files(root)
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err = mutate.ConfigFile(image, &v1.ConfigFile{
		OS: "linux", Architecture: architecture, Created: v1.Time{Time: r.time},
		RootFS: v1.RootFS{Type: "layers"}, Config: r.config(),
	})
	if err != nil {
		return nil, err
	}
	return mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: r.time}}})
}

// config says what the last stage of the Dockerfile says.
func (r *release) config() v1.Config {
	return v1.Config{
		User:        "65532:65532",
		Entrypoint:  []string{"/oncegate"},
		Healthcheck: &v1.HealthConfig{Test: []string{"CMD", "/oncegate", "check"}, Interval: 10 * time.Second, Timeout: 5 * time.Second},
		Labels: map[string]string{
			"org.opencontainers.image.title":       "oncegate",
			"org.opencontainers.image.description": "Idempotence in front of a Kafka cluster",
			"org.opencontainers.image.licenses":    "Apache-2.0",
			"org.opencontainers.image.version":     r.version,
			"org.opencontainers.image.revision":    r.commit,
		},
	}
}

// files returns the image's files as a tar file. They belong to root, and everyone can read them.
func (r *release) files(root fs.FS) ([]byte, error) {
	var all bytes.Buffer
	w := tar.NewWriter(&all)
	var failed error
	add := func(kind byte, name string, mode int64, content []byte) {
		failed = errors.Join(failed, w.WriteHeader(&tar.Header{Typeflag: kind, Name: name, Mode: mode, Size: int64(len(content)), ModTime: r.time}))
		_, err := w.Write(content)
		failed = errors.Join(failed, err)
	}
	copyFile := func(name string, mode int64) error {
		content, err := fs.ReadFile(root, name)
		add(tar.TypeReg, name, mode, content)
		return err
	}
	for _, folder := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/", "var/", "var/lib/"} {
		add(tar.TypeDir, folder, 0o755, nil)
	}
	add(tar.TypeDir, "var/lib/oncegate/", 0o1777, nil) // any user can write to a volume that is mounted here for STATE_DIR
	add(tar.TypeReg, "etc/ssl/certs/ca-certificates.crt", 0o644, authorities())
	err := fs.WalkDir(root, "licenses", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !d.IsDir() {
			return copyFile(name, 0o644)
		}
		add(tar.TypeDir, name+"/", 0o755, nil)
		return nil
	})
	err = errors.Join(err, copyFile("oncegate", 0o755), w.Close())
	return all.Bytes(), errors.Join(err, failed)
}

// authorities returns Mozilla's CA certificates. Those of the machine that builds the release won't
// do: they may include its owner's. A CA that is trusted only in part is left out, since a PEM file
// can't say that.
func authorities() (all []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}
