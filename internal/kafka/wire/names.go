package wire

import (
	"math"
	"unicode/utf8"
)

// MaxTopicName is Kafka's limit for the name of a topic, in bytes. Oncegate remembers no longer name.
const MaxTopicName = 249

// asKafkaReads returns a topic's name as a broker reads it, and repeats it in its response. Java
// replaces each malformed UTF-8 sequence by U+FFFD. ok is false if there was one.
func asKafkaReads(name []byte) (read []byte, ok bool) {
	if utf8.Valid(name) {
		return name, true
	}
	for rest := name; len(rest) > 0 && len(read) <= math.MaxInt16; {
		r, size := utf8.DecodeRune(rest)
		if r == utf8.RuneError && size == 1 {
			size = malformed(rest)
		}
		read, rest = utf8.AppendRune(read, r), rest[size:]
	}
	if len(read) > math.MaxInt16 { // no response can hold it
		return name, false
	}
	return read, false
}

// malformed returns the length of the malformed sequence at the start of b. That is the longest prefix that
// could begin a valid character. As in Java, a surrogate counts as valid here.
func malformed(b []byte) int {
	size, low, high := 1, byte(0x80), byte(0xbf) // the range of the second byte
	switch first := b[0]; {
	case first == 0xe0:
		size, low = 3, 0xa0
	case first == 0xf0:
		size, low = 4, 0x90
	case first == 0xf4:
		size, high = 4, 0x8f
	case first > 0xe0 && first < 0xf0:
		size = 3
	case first > 0xf0 && first < 0xf4:
		size = 4
	}
	n := 1
	for ; n < min(size, len(b)) && b[n] >= low && b[n] <= high; n++ {
		low, high = 0x80, 0xbf
	}
	return n
}
