package stamp

import "testing"

func TestABusyClientCrowdsOutNoFirsts(t *testing.T) {
	var f Firsts
	modest, batch := Place{Client: "modest"}, []Record{{Sum: 1, Time: 1001}}
	f.Add(modest, 2, batch)
	for n := range uint64(4 * maxFirsts) {
		f.Add(Place{Client: "busy"}, 3, []Record{{Sum: n, Time: 1001}})
		if len(f.all) > maxFirsts {
			t.Fatalf("it holds %d records", len(f.all))
		}
	}
	if !f.TakeRetryOf(modest, 1, batch) {
		t.Error("the modest client's retry is forgotten")
	}
}
