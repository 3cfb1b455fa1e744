//go:build race

package tier

// HasRaceDetector says whether the tests were built with -race.
const HasRaceDetector = true
