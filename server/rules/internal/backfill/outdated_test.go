package backfill

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

func TestDifferenceAfterEstimatesIsReported(t *testing.T) {
	start := time.Unix(0, 0)
	g := newPlannedGroup(&Group{Interval: time.Minute, Access: &auth.Access{}, Rules: []Rule{{Name: "r:x"}}}, start)
	r := g.rules[0]
	b := &batch{group: g, start: start}
	b.reportOutdated(r, 1)
	r.exactFrom = b.timeOf(10)
	require.False(t, r.differs(), "a difference from an estimate must not count")
	b.reportOutdated(r, 12)
	j := &job{Service: &Service{}, plan: &plan{sorted: g.rules}}
	j.checkOutdated()
	require.Len(t, j.mu.status.Warnings, 1)
	require.Contains(t, j.mu.status.Warnings[0], "for example at 1970-01-01T00:12:00Z")
}
