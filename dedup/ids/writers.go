package ids

// Writers counts the batches that may still fill a slot, or have filled it. The shared store holds a count
// only for slots whose batch was refused, or that another batch has used.
//
// An id stays pending in its slot after a refusal, since another client may have sent its record there,
// too. But the record may be corrected, and come again for another partition. Then it must not go into the
// old partition. So a batch is counted before it is written into the slot of another batch, and it is
// subtracted after a refusal. A slot without writers can be closed. Its ids are then free.
type Writers int32

const (
	// OnlyOwner is the count for a slot that the store has no entry for: only the batch that claimed the
	// ids may fill it.
	OnlyOwner Writers = 1
	// Closed means that the slot is empty, and stays so.
	Closed Writers = -1
)

// Join adds a writer. It is called before records are written into the slot of another batch. elsewhere says that
// their client has sent them to another partition. If the result is Closed, nothing may be written.
func (w Writers) Join(elsewhere bool) Writers {
	if w == Closed || w == 0 && elsewhere {
		return Closed
	}
	return w + 1
}

// Leave removes a writer. It is called once for a batch that was counted, if it surely never fills the slot: a
// broker has refused its only copy, or it is not sent.
func (w Writers) Leave() Writers {
	if w <= 0 { // the store has lost the count
		return w
	}
	return w - 1
}

// Close is called by a batch that needs ids of the slot to be free, and can't write there. The result is
// Closed if the slot has no writers.
func (w Writers) Close() Writers {
	if w == 0 {
		return Closed
	}
	return w
}
