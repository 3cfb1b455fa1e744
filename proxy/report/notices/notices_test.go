package notices

import (
	"strconv"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/report/notice"
)

func TestEachNoticeIsSaidOnce(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.InfoLevel)
	var b Board
	for _, topic := range []string{"a", "b", "a", "b"} {
		b.Say(zap.New(core), Notice{Kind: notice.StampIsOff, Remedy: "turn it on", Topic: topic})
	}
	if logs.Len() != 2 || len(b.All()) != 2 {
		t.Fatalf("logged %v, kept %v", logs.All(), b.All())
	}
	if got := logs.All()[1]; got.Message != notice.StampIsOff.Text || got.ContextMap()["remedy"] != "turn it on" || got.ContextMap()["topic"] != "b" {
		t.Errorf("logged %v", got)
	}
}

func TestManyNamesNeitherFillMemoryNorSilenceOtherKinds(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.InfoLevel)
	log := zap.New(core)
	var b Board
	for i := range 10 * maxPerKind {
		b.Say(log, Notice{Kind: notice.StampIsOff, Client: strconv.Itoa(i) + strings.Repeat("x", 30_000)})
	}
	b.Say(log, Notice{Kind: notice.NoStamp})
	all := b.All()
	if len(all) != maxPerKind+1 || !all[maxPerKind-1].More || all[maxPerKind].Kind != notice.NoStamp || len(all[0].Client) != maxNameLength {
		t.Fatalf("kept %d notices", len(all))
	}
	if n := logs.FilterFieldKey("further_ones_not_logged").Len(); n != 1 || logs.Len() != maxPerKind+2 {
		t.Errorf("%d lines, of which %d say that there are more", logs.Len(), n)
	}
}

func TestARepeatAllocatesNothing(t *testing.T) {
	var b Board
	log, topic := zap.NewNop(), []byte("orders")
	if n := testing.AllocsPerRun(100, func() { b.Say(log, Notice{Kind: notice.StampIsOff, Topic: string(topic)}) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
