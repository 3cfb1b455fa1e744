package certs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// hashName is the name under which OpenSSL looks for a CA in a folder.
var hashName = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9]+$`)

// caFiles returns the files that a setting for CAs names: the file itself, or those in a folder that
// OpenSSL would trust.
func caFiles(path string) (files []string) {
	if !isFolder(path) {
		return []string{path}
	}
	entries, _ := os.ReadDir(path) // openFolder reports a folder without any
	for _, e := range entries {
		if file := filepath.Join(path, e.Name()); hashName.MatchString(e.Name()) {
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
		return all, fmt.Errorf("%s is a folder in which no CA can be found: name a file, or run openssl rehash on it", path)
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
