// Package audit reads a topic. A [Topic] streams the log with its batch headers, and knows which
// transactions were aborted.
//
// The packages below it judge what was read:
//
//   - scan needs only the log. It finds duplicates, gaps and reordering.
//   - export writes the duplicates that scan has found.
//   - suggest finds the id of a topic's messages.
//   - referee also knows what was sent and acknowledged. It is for tests and the demo.
package audit
