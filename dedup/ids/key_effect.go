package ids

// KeyEffect says what a record does to its record key.
type KeyEffect struct {
	RecordKey      uint64 // a digest of topic and record key; 0 if the record has none, or is a value without an id
	IsOldWithoutID bool   // it is an old record without an id: a tombstone, or any value if only last values count
}
