package input

import (
	"os"
	"regexp"
	"strings"
)

var (
	homePrefix = regexp.MustCompile(`^(~|\$HOME|\$\{HOME\})(/|$)`)
	fileScheme = regexp.MustCompile(`^(?i:file):(//)?/`)
	unexpanded = regexp.MustCompile(`^~[^/]*|^\$\w+|\$\{\w+\}|\$\(\w+\)`)
)

// Path reads the path of a file or folder, which need not exist. ~ and $HOME at its start are the
// home folder, and it may be a file: URL. If something has exactly the given name, that is meant.
// Its errors don't quote the text, which may be a secret in the place of its file.
func Path(text string) (string, error) {
	if _, err := os.Lstat(text); err == nil {
		return text, nil
	}
	return CleanPath(text)
}

// CleanPath is like Path, but does not look at the disk.
func CleanPath(text string) (string, error) {
	path := fileScheme.ReplaceAllString(Clean(text), "/")
	if found := homePrefix.FindStringSubmatch(path); found != nil {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", Doubtf("%s stands for the home folder, but HOME is not set: write the whole path", found[1])
		}
		return home + path[len(found[1]):], nil
	}
	if unexpanded.MatchString(path) {
		return "", Doubtf("it has a ~ or a variable that no shell has replaced: write the whole path")
	}
	if strings.ContainsAny(path, "\r\n") {
		return "", Doubtf("it has several lines: write one path")
	}
	return path, nil
}
