// Package sizes measures what the tools for skipped messages cost beside large topics, on real Kafka.
package sizes
