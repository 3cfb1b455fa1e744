package fake

import "github.com/twmb/franz-go/pkg/kfake"

// Hold lets a control function wait for release, while the broker serves other connections. Once
// release is closed, it doesn't sleep: kfake has a data race, and can hang, if one sleep of a
// connection closely follows another.
func Hold(k *kfake.Cluster, release <-chan struct{}) {
	select {
	case <-release:
	default:
		k.SleepControl(func() { <-release })
	}
}
