package slo

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
)

func TestEventsQuery(t *testing.T) {
	const all, bad = "sum(rate(all[$window]))", "sum(rate(bad[$window]))"
	for _, c := range []struct {
		objective Objective
		want      string
	}{
		{Objective{Good: "good", Total: "all"}, all},
		{Objective{Good: "good", Total: bad + " + " + all}, bad + " + " + all},
		{Objective{ErrorRatio: bad + " / " + all}, all},
		{Objective{ErrorRatio: "1 - (" + bad + " / " + all + ")"}, all},
		{Objective{ErrorRatio: bad + " / " + all + " or vector(0)"}, all},
		{Objective{ErrorRatio: bad + " / 100"}, ""},
		{Objective{ErrorRatio: "1 - avg_over_time(up[$window])"}, ""},
	} {
		require.Equal(t, c.want, c.objective.eventsQuery(query.NewParser(&query.Options{})), "%+v", c.objective)
	}
}
