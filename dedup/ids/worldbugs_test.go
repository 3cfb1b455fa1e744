package ids

// bug is a planted fault that the check has to find.
type bug int

const (
	noBug         bug = iota
	notRead           // a part is written into an old slot, and the broker's success is believed
	takenIsStored     // "out of order" is taken for "stored"
	readsAhead        // the log is read beyond what all replicas have
	release           // a refused batch sets its ids free
	newSlot           // a batch whose fate is unknown is written into a new slot
	slotAgain         // a slot is used for other records after a refusal
	storedEarly       // ids count as stored once their batch was sent
	twoInFlight       // two batches of one producer id are in flight
	halfSent          // a batch is sent without some of the records whose ids it has claimed
	halfHeard         // the same, since the shared store's answer for an id was lost
	claimedTwice      // a claim is sent to the shared store again, since the answer was lost
	eachRecord        // a mark that comes twice in a batch is claimed twice
	overwrite         // what is known of a slot replaces whatever the shared store holds
	firstRefusal      // the ids of a slot are free after one refusal, though it has other writers
	notCounted        // a batch is written into the slot of another one without being counted
	intoClosed        // a batch is written into a slot that is closed
	neverClosed       // a record for another partition goes into a slot that has no writers
	behindOwn         // a producer id goes on behind what its owner has written, and not behind what the slot holds
	shortSum          // contents are compared only by their Sum
	blindClaim        // the shared store does not know the content of a pending id
	freedOpen         // the ids of a refused batch are set free, though somebody writes into their slot
	rivalIgnored      // the owner of a slot does not ask for rivals
	doubtVouches      // a stored id counts as the batch's own record, although its write had no success
)
