package main

import (
	"fmt"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// push pushes the image, and then the chart that names it. What the registry has already is left
// alone, so a run that was interrupted can be repeated, also where tags can't be written twice.
func (r *release) push(imageFolder, chartFile string) error {
	image, imageDigest, err := readImage(imageFolder)
	if err != nil {
		return fmt.Errorf("%s: %w", imageFolder, err)
	}
	imageName := r.registry.name(imageRepository) + "@" + imageDigest.String()
	chart, err := newChart(chartFile, r.version, imageName, r.commit)
	if err != nil {
		return fmt.Errorf("%s: %w", chartFile, err)
	}

	// Both are compared before either is written.
	hasImage, err := r.has(imageRepository, imageDigest)
	if err != nil {
		return err
	}
	hasChart, err := r.has(chartRepository, chart.digest)
	if err != nil {
		return err
	}

	err = r.write(imageRepository, r.tag(), hasImage, image)
	if err != nil {
		return err
	}
	err = r.write(chartRepository, r.tag(), hasChart, chart, chart.blobs...)
	if err != nil {
		return err
	}
	if err := r.pushAsRelease(chartFile, imageName); err != nil {
		return err
	}

	flags := "--version " + r.version
	if r.registry.plainHTTP {
		flags += " --plain-http"
	}
	fmt.Printf(`
Published. The chart names the image %s. Install it with your brokers:

  helm install oncegate oci://%s %s --namespace oncegate --create-namespace --wait --set 'upstream.brokers={kafka-1:9092,kafka-2:9092}'

If the cluster needs a login for this registry, see "A private registry" in docs/kubernetes.md.
`, imageName, r.registry.name(chartRepository), flags)
	return nil
}

// readImage returns the only entry of a layout that the command image has written.
func readImage(folder string) (image v1.ImageIndex, digest v1.Hash, err error) {
	top, err := layout.ImageIndexFromPath(folder)
	if err != nil {
		return nil, digest, err
	}
	manifest, err := top.IndexManifest()
	if err != nil {
		return nil, digest, err
	}
	if len(manifest.Manifests) != 1 {
		return nil, digest, fmt.Errorf("it has %d entries, and not one", len(manifest.Manifests))
	}
	digest = manifest.Manifests[0].Digest
	image, err = top.ImageIndex(digest)
	return image, digest, err
}

// has reports whether a repository has the version. It is an error if that has another digest.
func (r *release) has(repository string, digest v1.Hash) (bool, error) {
	found, err := r.registry.find(repository, r.tag())
	if found == nil {
		return false, err
	}
	if found.Digest != digest {
		return false, r.taken(repository, fmt.Sprintf("its digest is %s, and this build's is %s. Another version of Go can cause that", found.Digest, digest))
	}
	return true, nil
}

// write uploads blobs, and then the manifest that needs them. An image brings its own.
func (r *release) write(repository, tag string, isThere bool, manifest remote.Taggable, blobs ...v1.Layer) error {
	name := r.registry.name(repository) + ":" + tag
	if isThere {
		fmt.Printf("== %s is there already\n", name)
		return nil
	}
	fmt.Printf("== pushing %s\n", name)
	failed := func(err error) error {
		return fmt.Errorf("can't push %s: %w\nThe same command goes on where this one has stopped.%s", name, err, r.registry.remedy(err))
	}
	to := r.registry.repository(repository)
	for _, blob := range blobs {
		if err := remote.WriteLayer(to, blob, r.registry.options()...); err != nil {
			return failed(err)
		}
	}
	if err := remote.Push(to.Tag(tag), manifest, r.registry.options()...); err != nil {
		return failed(err)
	}
	return nil
}

// pushAsRelease pushes the chart of a version such as 1.2.3-dev once more, as version 0.0.TIME.
//
// Without --version, Helm takes the highest tag that is no prerelease, and fails if there is none.
// This one is below each release. So Helm takes the newest release, or else the newest commit.
// It is a chart of its own, since Helm's dependencies and Flux want the version to equal the tag.
func (r *release) pushAsRelease(chartFile, imageName string) error {
	if version, _, _ := strings.Cut(r.version, "+"); !strings.Contains(version, "-") {
		return nil
	}
	// A commit may be published again under another version. That takes the next second, and so comes first.
	for time := r.time; ; time++ {
		version := fmt.Sprint("0.0.", time)
		chart, err := newChart(chartFile, version, imageName, r.commit)
		if err != nil {
			return fmt.Errorf("%s: %w", chartFile, err)
		}
		found, err := r.registry.find(chartRepository, version)
		if err != nil {
			return err
		}
		if found == nil || found.Digest == chart.digest {
			return r.write(chartRepository, version, found != nil, chart, chart.blobs...)
		}
	}
}
