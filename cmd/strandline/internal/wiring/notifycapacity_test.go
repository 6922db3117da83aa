package wiring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
)

func TestCapacityNotifications(t *testing.T) {
	texts := func(hot, cold *float64) []string {
		c := &engine.Capacity{Tiers: [3]engine.TierCapacity{{DaysUntilFull: hot}, {}, {DaysUntilFull: cold}}}
		return problemTexts(capacityProblems(c))
	}
	require.Empty(t, texts(nil, nil), "the retention frees space in time")
	require.Empty(t, texts(new(30.0), nil), "the disk lasts for 30 days")
	got := texts(new(29.0), new(12.5))
	require.Len(t, got, 1)
	require.Contains(t, got[0], "A disk will be full in about 12.5 days")
}

func problemTexts(problems []condition.Problem) (texts []string) {
	for _, p := range problems {
		texts = append(texts, p.Text())
	}
	return texts
}
