package policies

import (
	"errors"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// tableOf returns a table whose topics have these policies, and have just been written to.
func tableOf(all map[string]kafkalog.Policy) *Table {
	t := new(Table)
	for name, policy := range all {
		t.add(Topic{Name: name}).policy = policy
		t.Look(Topic{Name: name})
	}
	return t
}

func TestRoundsAskLittle(t *testing.T) {
	t.Parallel()
	table := tableOf(map[string]kafkalog.Policy{
		"compacted": kafkalog.PolicyCompact, "denied": kafkalog.PolicyDenied, "plain": kafkalog.PolicyKeeps, "unanswered": kafkalog.PolicyNotNow,
	})
	table.ForRule(Topic{Name: "ruled"}, func() (bool, error) { return false, nil })
	for i, round := range []struct {
		isSlow, withUnanswered bool
		want                   []string
	}{
		{false, true, []string{"ruled", "unanswered"}},
		{false, false, []string{"ruled"}},
		{true, false, []string{"denied", "plain", "ruled", "unanswered"}},
		{true, false, []string{"ruled"}}, // nobody has written to the others since
	} {
		if got := table.due(round.isSlow, round.withUnanswered); !slices.Equal(got, round.want) {
			t.Errorf("round %d asks about %v, want %v", i, got, round.want)
		}
	}
	for range maxIdle {
		table.due(true, false)
	}
	if len(table.of) != 1 {
		t.Errorf("%d topics are left after a day without writes, want only the one with a rule", len(table.of))
	}
}

func TestTopicStaysCompacted(t *testing.T) {
	t.Parallel()
	table := tableOf(map[string]kafkalog.Policy{"a": kafkalog.PolicyDenied})
	for _, answer := range []kafkalog.Policy{kafkalog.PolicyCompact, kafkalog.PolicyKeeps, kafkalog.PolicyDenied} {
		table.note(map[string]kafkalog.Policy{"a": answer})
		if isCompacted, _, _ := table.Look(Topic{Name: "a"}); !isCompacted {
			t.Errorf("after the answer %d, it is not compacted", answer)
		}
	}
}

func TestRuleAsksAgainAfterADenial(t *testing.T) {
	t.Parallel()
	table := tableOf(map[string]kafkalog.Policy{"a": kafkalog.PolicyKeeps})
	denied := func() (bool, error) { return false, errors.ErrUnsupported }
	if _, err := table.ForRule(Topic{Name: "a"}, denied); err != nil {
		t.Errorf("a known policy is asked for again: %v", err)
	}
	table.note(map[string]kafkalog.Policy{"a": kafkalog.PolicyDenied})
	if _, err := table.ForRule(Topic{Name: "a"}, denied); err == nil {
		t.Error("the rule goes on with the old answer")
	}
}
