package kafka

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
)

// identityFile says whose data a folder holds. A broker that is no controller needs nothing else.
const identityFile = "meta.properties"

// formatTemplate lets Kafka's tool format dir for a controller. That takes a JVM and seconds, so
// it is done once for each version, and controllers get a copy.
func (d distribution) formatTemplate(dir string) error {
	c, err := prepare(Options{Version: d.version, Brokers: 1, Config: map[string]string{"log.dirs": dir}}, d)
	if err != nil {
		return err
	}
	defer c.Close()
	b := c.Broker(1)
	if err := b.configure(); err != nil {
		return err
	}
	if out, err := b.java("kafka.tools.StorageTool", "format", "-t", clusterID, "-c", b.config()).CombinedOutput(); err != nil {
		return fmt.Errorf("formatting Kafka's storage: %w\n%s", err, out)
	}
	return os.Remove(filepath.Join(dir, identityFile))
}

// configure writes the broker's configuration.
func (b *Broker) configure() error {
	if err := os.MkdirAll(b.dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(b.logConfig(), []byte(log4jOf(b.cluster.Version())), 0o644); err != nil {
		return err
	}
	return os.WriteFile(b.config(), []byte(b.cluster.properties(b)), 0o644)
}

// format writes the broker's configuration and prepares its data folder, as Kafka's tool would.
func (b *Broker) format() error {
	if err := b.configure(); err != nil {
		return err
	}
	if usesZooKeeper(b.cluster.Version()) { // its brokers prepare their folders themselves
		return nil
	}
	data := b.cluster.settings(b)["log.dirs"]
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	if _, controls := b.ports[Controller]; controls {
		if err := os.CopyFS(data, os.DirFS(b.template)); err != nil {
			return fmt.Errorf("formatting the storage of %v: %w", b, err)
		}
	}
	id := make([]byte, 16)
	rand.Read(id)
	text := fmt.Sprintf("version=1\ncluster.id=%s\nnode.id=%d\ndirectory.id=%s\n", clusterID, b.ID, base64.RawURLEncoding.EncodeToString(id))
	return os.WriteFile(filepath.Join(data, identityFile), []byte(text), 0o644)
}
