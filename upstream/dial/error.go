package dial

import (
	"errors"
	"fmt"

	"github.com/oncegate/oncegate/upstream/sasl"
)

// Step is a step of connecting to a broker.
type Step string

// The steps, in their order. Dial itself sends no first request; its caller does.
const (
	StepResolve Step = "resolving"
	StepConnect Step = "connecting"
	StepTLS     Step = "TLS"
	StepSASL    Step = "SASL"
	StepRequest Step = "the first request"
)

// Error says at which step connecting failed, why, and what to do about it. Its text
// contains no secret. It is always the same for the same reason, so that it can be logged
// once.
type Error struct {
	Addr      string
	Step      Step
	Mechanism sasl.Mechanism // at StepSASL
	Err       error
	Advice    string // may be empty
}

func (e *Error) Error() string {
	step := string(e.Step)
	if e.Step == StepSASL {
		step += " " + string(e.Mechanism)
	}
	text := fmt.Sprintf("broker %s: %s: %v", e.Addr, step, e.Err)
	if e.Advice != "" {
		text += ": " + e.Advice
	}
	return text
}

func (e *Error) Unwrap() error { return e.Err }

// ErrOncegate means that an address leads to Oncegate instead of a broker.
var ErrOncegate = errors.New("Oncegate itself listens there")

// LeadsToOncegate returns the error for an address at which an Oncegate listens.
func LeadsToOncegate(addr string) error {
	return &Error{Addr: addr, Step: StepConnect, Err: ErrOncegate, Advice: "set UPSTREAM_BROKERS to the addresses of Kafka's brokers"}
}
