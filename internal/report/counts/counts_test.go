package counts

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestStoppedCountsOnlyWhatKafkaWouldHaveStoredTwice(t *testing.T) {
	var m Messages
	m.ByID.Add(1)
	m.Retried.Add(2)
	m.SentAgain.Add(4)
	m.Idempotent.Add(8)
	m.Unsure.Add(16)
	m.Conflicts.Add(32)
	if got := m.Stopped(); got != 7 {
		t.Errorf("got %d, want 7", got)
	}
}

func TestWhichExceptionsAreDuplicates(t *testing.T) {
	duplicates := map[string]bool{"other_partition": true, "other_client": true, "too_late": true, "newer_value": true, "stopped_waiting": true, "resent": true, "unreadable": true}
	for e, words := range Exceptions {
		if got := Exception(e).IsDuplicate(); got != duplicates[words.Name] {
			t.Errorf("%s: IsDuplicate is %v", words.Name, got)
		}
	}
}

func TestUnlistedForgetsNobodyAndIncludesFewOthers(t *testing.T) {
	const clients = 10_000
	var u Unlisted
	for i := range clients {
		u.Add(Concern{"late", strconv.Itoa(i), "orders"})
	}
	others := 0
	for i := range clients {
		client := strconv.Itoa(i)
		if !u.Has(Concern{"late", client, "orders"}) {
			t.Fatalf("client %s is forgotten", client)
		}
		for _, c := range []Concern{{"slow", client, "orders"}, {"late", "other " + client, "orders"}, {"late", client, "payments"}} {
			if u.Has(c) {
				others++
			}
		}
	}
	if others > clients/30 { // about 10 are usual
		t.Errorf("it includes %d concerns that were not added", others)
	}
}

func TestAbandonedMessagesAreTakenOnceAndExpire(t *testing.T) {
	var a Abandoned
	now := time.Now()
	a.Add("shop", 3, now)
	a.Add("shop", 2, now)
	got := []uint64{a.Take("other", 9, now), a.Take("shop", 4, now), a.Take("shop", 4, now), a.Take("shop", 4, now)}
	a.Add("shop", 2, now)
	got = append(got, a.Take("shop", 1, now.Add(abandonedFor+1)))
	if want := []uint64{0, 4, 1, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("taken: %v, want %v", got, want)
	}
}
