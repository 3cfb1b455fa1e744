package scan

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Each copy renews the window of a check by header. An equal copy counts only if it is within the window itself.
func TestAnEqualCopyMustBeWithinTheWindow(t *testing.T) {
	t.Parallel()
	c := contents{window: 10 * time.Millisecond}
	c.begin(&digest{meaning: identity.Meaning{Content: 1}})
	for _, step := range []struct {
		content uint64
		time    int64
		want    int64 // the equal copy's time, or −1
	}{{1, 8, 0}, {2, 12, -1}, {1, 16, 8}, {2, 25, -1}, {2, 26, 25}} {
		equal, ok := c.add(&digest{meaning: identity.Meaning{Content: step.content}, time: step.time})
		if ok != (step.want >= 0) || ok && equal.time != step.want {
			t.Errorf("%+v: got %d, %t", step, equal.time, ok)
		}
	}
}

func TestTheContentsOfAnIDAreLimited(t *testing.T) {
	t.Parallel()
	var c contents
	c.begin(new(digest))
	for i := range uint64(2 * maxContents) {
		if _, ok := c.add(&digest{meaning: identity.Meaning{Content: i + 1}}); ok {
			t.Fatalf("content %d has an equal copy", i+1)
		}
	}
	if len(c.others) != maxContents {
		t.Errorf("%d contents are remembered", len(c.others))
	}
}
