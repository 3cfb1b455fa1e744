package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"go.yaml.in/yaml/v3"
)

// In a registry, a chart is a manifest with two blobs: Chart.yaml as JSON, and the chart's archive.
const (
	chartConfigType  = "application/vnd.cncf.helm.config.v1+json"
	chartArchiveType = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
)

// imageKey is the annotation in Chart.yaml that names the image; see templates/_image.tpl.
const imageKey = "oncegate.io/image"

// chart is a chart as a registry has it. The same input gives the same digest.
type chart struct {
	manifest []byte
	digest   v1.Hash
	blobs    []v1.Layer
}

func (c *chart) RawManifest() ([]byte, error)        { return c.manifest, nil }
func (c *chart) MediaType() (types.MediaType, error) { return types.OCIManifestSchema1, nil }

// newChart reads the archive of a chart, gives it a version, and makes it name an image. Its appVersion stays.
func newChart(file, version, image, commit string) (*chart, error) {
	annotations := map[string]string{imageKey: image, revisionKey: commit}
	archive, config, err := rewrite(file, version, annotations)
	if err != nil {
		return nil, err
	}
	c := &chart{blobs: []v1.Layer{static.NewLayer(config, chartConfigType), static.NewLayer(archive, chartArchiveType)}}
	var blobs []v1.Descriptor
	for _, blob := range c.blobs {
		descriptor, err := partial.Descriptor(blob)
		if err != nil {
			return nil, err
		}
		blobs = append(blobs, *descriptor)
	}
	c.manifest, err = json.Marshal(v1.Manifest{
		SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: blobs[0], Layers: blobs[1:], Annotations: annotations,
	})
	if err != nil {
		return nil, err
	}
	c.digest, _, err = v1.SHA256(bytes.NewReader(c.manifest))
	return c, err
}

// rewrite returns a chart's archive with a version and further annotations in Chart.yaml, and that file as JSON.
func rewrite(file, version string, annotations map[string]string) (archive, config []byte, err error) {
	packed, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, err
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, nil, err
	}
	var result bytes.Buffer
	zipped := gzip.NewWriter(&result)
	in, out := tar.NewReader(unzipped), tar.NewWriter(zipped)
	for {
		header, err := in.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, nil, err
		}
		content, err := io.ReadAll(in)
		if err == nil && header.Name == "oncegate/Chart.yaml" {
			content, config, err = rewriteMetadata(content, version, annotations)
		}
		if err != nil {
			return nil, nil, err
		}
		header.Size = int64(len(content))
		if err := out.WriteHeader(header); err != nil {
			return nil, nil, err
		}
		if _, err := out.Write(content); err != nil {
			return nil, nil, err
		}
	}
	if config == nil {
		return nil, nil, errors.New("it has no oncegate/Chart.yaml")
	}
	err = errors.Join(out.Close(), zipped.Close())
	return result.Bytes(), config, err
}

func rewriteMetadata(text []byte, version string, annotations map[string]string) (asYAML, asJSON []byte, err error) {
	var metadata map[string]any
	if err := yaml.Unmarshal(text, &metadata); err != nil {
		return nil, nil, err
	}
	metadata["version"] = version
	all, ok := metadata["annotations"].(map[string]any)
	if !ok {
		all = make(map[string]any)
		metadata["annotations"] = all
	}
	for key, value := range annotations {
		all[key] = value
	}
	if asYAML, err = yaml.Marshal(metadata); err != nil {
		return nil, nil, err
	}
	asJSON, err = json.Marshal(metadata)
	return asYAML, asJSON, err
}
