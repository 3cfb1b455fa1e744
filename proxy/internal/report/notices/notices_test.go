package notices

import (
	"strconv"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestEachNoticeIsSaidOnce(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.InfoLevel)
	var b Board
	for _, topic := range []string{"a", "b", "a", "b"} {
		b.Say(zap.New(core), Notice{What: "off", Remedy: "turn it on", Topic: topic})
	}
	if logs.Len() != 2 || len(b.All()) != 2 {
		t.Fatalf("logged %v, kept %v", logs.All(), b.All())
	}
	if got := logs.All()[1]; got.Message != "off" || got.ContextMap()["remedy"] != "turn it on" || got.ContextMap()["topic"] != "b" {
		t.Errorf("logged %v", got)
	}
}

func TestManyNamesNeitherFillMemoryNorSilenceOtherKinds(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.InfoLevel)
	log := zap.New(core)
	var b Board
	for i := range 10 * maxPerKind {
		b.Say(log, Notice{What: "off", Client: strconv.Itoa(i) + strings.Repeat("x", 30_000)})
	}
	b.Say(log, Notice{What: "weak"})
	all := b.All()
	if len(all) != maxPerKind+1 || !all[maxPerKind-1].More || all[maxPerKind].What != "weak" || len(all[0].Client) != maxNameLength {
		t.Fatalf("kept %d notices", len(all))
	}
	if n := logs.FilterFieldKey("further_ones_not_logged").Len(); n != 1 || logs.Len() != maxPerKind+2 {
		t.Errorf("%d lines, of which %d say that there are more", logs.Len(), n)
	}
	for i := range 10 * maxKinds {
		b.Say(log, Notice{What: strconv.Itoa(i)})
	}
	if len(b.kinds) != maxKinds {
		t.Errorf("kept %d kinds", len(b.kinds))
	}
}

func TestARepeatAllocatesNothing(t *testing.T) {
	var b Board
	log, topic := zap.NewNop(), []byte("orders")
	if n := testing.AllocsPerRun(100, func() { b.Say(log, Notice{What: "off", Topic: string(topic)}) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
