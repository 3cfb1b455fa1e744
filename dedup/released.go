package dedup

// These names keep programs working that were written for an earlier release.

// CodeInvalidRecord is an error code of the Kafka protocol.
//
// Deprecated: use the constant of your Kafka library.
const CodeInvalidRecord = 87

// Forget drops all that is known of a producer, so that its broker is asked again.
//
// Deprecated: the proxy does not use it.
func (t *Table) Forget(key Key) {
	w := t.windowOf(key)
	w.n = 0
	t.removeIfEmpty(key, w)
}
