package kafka

import (
	"cmp"
	_ "embed"
	"os"
	"strconv"
	"strings"
)

// The Kafka versions that the tests use.
const (
	V28 = "2.8.2" // the oldest with topic ids; it runs on ZooKeeper
	V39 = "3.9.2"
	V40 = "4.0.2"
	V44 = "4.4.0"
)

// Chosen returns the version that ONCEGATE_TEST_KAFKA names, such as 2.8.2, or else the newest. Before 4.0,
// a cluster has only the brokers, and none of Kafka's tools.
func Chosen() string { return cmp.Or(os.Getenv("ONCEGATE_TEST_KAFKA"), V44) }

// isBefore reports whether a version's first number is less than major.
func isBefore(version string, major int) bool {
	first, _, _ := strings.Cut(version, ".")
	n, err := strconv.Atoi(first)
	return err == nil && n < major
}

var (
	//go:embed pom.xml
	pom []byte
	//go:embed pom-before-4.xml
	pomBefore4 []byte
)

// pomOf returns the Maven project that fetches a version.
func pomOf(version string) []byte {
	if isBefore(version, 4) {
		return pomBefore4
	}
	return pom
}
