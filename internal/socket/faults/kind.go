package faults

// Kind is a kind of fault that strikes a Produce request.
type Kind int

const (
	// None passes the request on without a fault.
	None Kind = iota
	// CutBefore closes the connection before the request is passed on.
	CutBefore
	// CutAfter passes the request on and closes the client's connection without waiting for the
	// response. Responses that have arrived by then are passed on first.
	CutAfter
	// LoseAck waits for the response, drops it, and closes the client's
	// connection. The broker has stored the batch, but the client can't know.
	LoseAck
	// ResetAck is like LoseAck, but closes the connection with a TCP reset.
	ResetAck
	// DelayAck delays the response and all later ones on the connection.
	DelayAck
	// Mute drops the response and all later ones. The connection stays open, and
	// requests still arrive.
	Mute
	// Freeze passes the request on. After that, nothing is passed on in either
	// direction, but the connection stays open.
	Freeze
	kinds
)

var kindNames = [kinds]string{"none", "cut-before", "cut-after", "lose-ack", "reset-ack", "delay-ack", "mute", "freeze"}

func (k Kind) String() string { return kindNames[k] }

// Kinds returns all kinds of faults.
func Kinds() (all []Kind) {
	for k := CutBefore; k < kinds; k++ {
		all = append(all, k)
	}
	return all
}
