// Package compat checks that what the releases offer still works, and that what they have stored
// still opens. Run it with make compat. It needs the repository's history.
//
// Each release is built from git, and asked the same questions as this tree. Every answer is a
// fact, such as "flag: audit --json". This tree may have more facts than a release, but none less.
// Exported Go names are compared by apidiff. testdata/REVISION/gone.txt lists the exceptions,
// and testdata/new.txt the Go names that may be added.
//
// To add a release, add its revision to releases in release_test.go. If it stores something in a new
// format, also add a story to stories_test.go, and let the release write its fixtures:
//
//	go test ./test/compat -run TestStored -write REVISION
package compat
