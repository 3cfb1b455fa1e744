// Package disk gives a test a small disk of its own, which it can fill. It works only on Linux.
package disk
