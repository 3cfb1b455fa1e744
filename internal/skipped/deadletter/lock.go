package deadletter

// slowLock is a lock that is held while its owner connects or pauses. The clock of testing/synctest stands still while a
// goroutine waits for a sync.Mutex, so the simulation would hang on one.
type slowLock chan struct{}

func newSlowLock() slowLock { return make(slowLock, 1) }

func (l slowLock) Lock()   { l <- struct{}{} }
func (l slowLock) Unlock() { <-l }
