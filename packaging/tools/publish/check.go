package main

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// check returns the errors of push that can be known before the build. It stores nothing.
func (r *release) check(platforms []string) error {
	for _, repository := range []string{imageRepository, chartRepository} {
		if err := r.registry.mayPush(repository); err != nil {
			return err
		}
	}
	if err := cmp.Or(r.checkImage(platforms), r.checkChart()); err != nil {
		return err
	}
	fmt.Printf("%s will go to %s and %s.\n", r.version, r.registry.name(imageRepository), r.registry.name(chartRepository))
	return nil
}

// checkImage returns an error if the version has an image of another commit, or for other platforms.
func (r *release) checkImage(platforms []string) error {
	found, err := r.registry.find(imageRepository, r.tag())
	if found == nil {
		return err
	}
	if !found.MediaType.IsIndex() {
		return r.taken(imageRepository, "make publish did not write it")
	}
	index, err := found.ImageIndex()
	if err != nil {
		return err
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		return err
	}
	var has []string
	for _, entry := range manifest.Manifests {
		image, err := index.Image(entry.Digest)
		if err != nil {
			return err
		}
		config, err := image.ConfigFile()
		if err != nil {
			return err
		}
		if err := r.checkCommit(imageRepository, config.Config.Labels); err != nil {
			return err
		}
		has = append(has, config.OS+"/"+config.Architecture)
	}
	if !slices.Equal(has, platforms) {
		return r.taken(imageRepository, "it was built with PLATFORMS="+strings.Join(has, ","))
	}
	return nil
}

// checkChart returns an error if the chart's tag names anything but a chart of this commit and this address.
func (r *release) checkChart() error {
	found, err := r.registry.find(chartRepository, r.tag())
	if found == nil {
		return err
	}
	manifest, err := v1.ParseManifest(bytes.NewReader(found.Manifest))
	if err != nil || manifest.Config.MediaType != chartConfigType {
		return r.taken(chartRepository, "the chart belongs there, and this is no chart")
	}
	if err := r.checkCommit(chartRepository, manifest.Annotations); err != nil {
		return err
	}
	// One registry can have several names.
	if image, _, _ := strings.Cut(manifest.Annotations[imageKey], "@"); image != r.registry.name(imageRepository) {
		return r.taken(chartRepository, "it names the image "+image)
	}
	return nil
}

func (r *release) checkCommit(repository string, labels map[string]string) error {
	switch commit := labels[revisionKey]; commit {
	case r.commit:
		return nil
	case "":
		return r.taken(repository, "make publish did not write it")
	default:
		return r.taken(repository, fmt.Sprintf("it is from the commit %.12s, and this is %.12s", commit, r.commit))
	}
}
