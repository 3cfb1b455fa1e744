// Package recipes proves the recipes of docs/recipes.md with the real programs on real Kafka.
//
// Each test kills a program while it sends, starts it again, and counts what the topics hold. It
// does that on two sides: straight to Kafka, where duplicates must show, and through Oncegate.
// The rules, and the programs' settings that matter, are read from the page.
//
// These tests run only with -full, as in `make recipes`. Each folder here has a script install.sh,
// whose result is cached. They need Debian or Ubuntu, and Ruby for Fluentd. They start no system
// service. Building Filebeat takes about 8 minutes the first time.
package recipes
