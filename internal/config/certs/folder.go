package certs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// hashName is the name under which OpenSSL looks for a CA in a folder.
var hashName = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9]+$`)

// plainName is the usual name of a file with certificates.
var plainName = regexp.MustCompile(`^[^.].*\.(crt|pem)$`)

// caFiles returns the files that a setting for CAs names: the file itself, or those in a folder that
// OpenSSL would trust. In a folder without hash names, these are all *.crt and *.pem. While Strimzi
// replaces its CA's key, the old CA has such a name, which nobody knows beforehand.
func caFiles(path string) (files []string) {
	if !isFolder(path) {
		return []string{path}
	}
	entries, _ := os.ReadDir(path) // openFolder reports a folder without any
	trusted := plainName
	// A link that leads nowhere counts, too. Removing the last CA must not make the other files trusted.
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return hashName.MatchString(e.Name()) }) {
		trusted = hashName
	}
	for _, e := range entries {
		if file := filepath.Join(path, e.Name()); trusted.MatchString(e.Name()) && !isFolder(file) {
			if _, err := os.Stat(file); !os.IsNotExist(err) { // a link may outlive its CA
				files = append(files, file)
			}
		}
	}
	return files
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// openFolder reads the CAs in a folder as if they were in one file.
func openFolder(path string) (file, error) {
	all, names := file{path: path, format: formatPEM}, caFiles(path)
	if names == nil {
		return all, fmt.Errorf("%s is a folder in which no CA can be found: name a file, give the CAs names that end in .crt or .pem, or run openssl rehash on it", path)
	}
	for _, name := range names {
		one, err := open(name, nil)
		if err != nil {
			return all, err
		}
		all.blocks = append(all.blocks, one.blocks...)
	}
	return all, nil
}
