package dial

import (
	"context"
	"errors"
	"time"
)

// nextAddress is how long an address may take before the next one is tried at the same time. A
// broker that hangs still accepts connections.
const nextAddress = 500 * time.Millisecond

// First tries addresses, starting at the index from. If an address fails or is slow, it tries the next
// one. It returns the first result, and the index of its address. discard gets the results that come
// too late. If all addresses fail, it returns their errors, in the order of the addresses.
func First[T any](ctx context.Context, all []string, from int, try func(context.Context, string) (T, error), discard func(T)) (value T, n int, errs []error) {
	if len(all) == 0 {
		return value, 0, []error{errors.New("no address of a broker is known")}
	}
	type result struct {
		value T
		err   error
		n     int
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result, len(all))
	begun, ended := 0, 0
	begin := func() {
		n := (from + begun) % len(all)
		begun++
		go func() {
			value, err := try(ctx, all[n])
			results <- result{value, err, n}
		}()
	}
	defer func() {
		cancel()
		for ; ended < begun; ended++ {
			if late := <-results; late.err == nil {
				discard(late.value)
			}
		}
	}()
	errs = make([]error, len(all))
	begin()
	for {
		timer := time.NewTimer(nextAddress)
		select {
		case r := <-results:
			timer.Stop()
			ended++
			if r.err == nil {
				return r.value, r.n, nil
			}
			errs[r.n] = r.err
			if begun < len(all) {
				begin()
			} else if ended == begun {
				return value, 0, errs
			}
		case <-timer.C:
			if begun < len(all) {
				begin()
			}
		}
	}
}
