package kafka

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// distribution is one Kafka version on this machine.
type distribution struct {
	version  string
	jars     string // the folder of the jar files
	archive  string // the class archive, with which a JVM starts faster; empty: none
	template string // a formatted data folder; empty with ZooKeeper
}

// install returns a version from the cache, and downloads it first if necessary.
func install(version string) (d distribution, err error) {
	d.version = version
	name := fmt.Sprintf("kafka/%s-%.4x", version, sha256.Sum256(pomOf(version)))
	d.jars, err = Cached(name, func(dir string) error { return fetch(version, dir) })
	if err != nil {
		return d, err
	}
	if !usesZooKeeper(version) {
		if d.template, err = Cached(name+"-data", d.formatTemplate); err != nil {
			return d, err
		}
	}
	// With class data sharing, a broker starts in half the time. The archive contains
	// the paths of the jars, so they must be at their final place first.
	classes, err := Cached(name+"-classes", func(dir string) error { return d.archiveClasses(filepath.Join(dir, "jsa")) })
	d.archive = filepath.Join(classes, "jsa")
	return d, err
}

func fetch(version, dir string) error {
	build, err := os.MkdirTemp("", "oncegate-maven-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(build)
	if err := os.WriteFile(filepath.Join(build, "pom.xml"), pomOf(version), 0o644); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "mvn", "-q", "-B", "dependency:copy-dependencies",
		"-DincludeScope=runtime", "-Dkafka.version="+version, "-DoutputDirectory="+dir)
	cmd.Dir = build
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("downloading Kafka %s with Maven: %w\n%s", version, err, out)
	}
	return nil
}

// archiveClasses runs a broker for a moment. When it ends, its JVM writes the classes
// that it has loaded to the file.
func (d distribution) archiveClasses(file string) error {
	c, err := prepare(Options{Version: d.version, Brokers: 1}, d)
	if err != nil {
		return err
	}
	defer c.Close()
	b := c.Broker(1)
	b.flags = append(b.flags, "-XX:ArchiveClassesAtExit="+file)
	if err := c.run(); err != nil {
		return err
	}
	if err := b.Stop(); err != nil {
		return err
	}
	if _, err := os.Stat(file); err != nil {
		return fmt.Errorf("the JVM wrote no class archive: %w\n%s", err, b.logSince(0))
	}
	return nil
}

// javaFlags returns the flags of a JVM that runs Kafka. They keep it small and let it
// start quickly.
func (d distribution) javaFlags() []string {
	flags := []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.net.preferIPv4Stack=true"}
	if d.archive != "" {
		// The JVM silently ignores an archive that another version of Java has written.
		flags = append(flags, "-XX:SharedArchiveFile="+d.archive, "-Xshare:auto", "-Xlog:disable")
	}
	return append(flags, "-cp", filepath.Join(d.jars, "*"))
}

// Fetch downloads a version into the cache. Only tests that later have no access to
// Maven Central need it.
func Fetch(version string) error {
	_, err := install(version)
	return err
}
