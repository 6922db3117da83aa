package compat_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// otlpDelta is an OTLP request for 5 visits of the attic. Its arguments are the start and the end in Unix nanoseconds.
const otlpDelta = `{"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "visits", "sum": {
	"aggregationTemporality": 1, "isMonotonic": true,
	"dataPoints": [{"startTimeUnixNano": "%d", "timeUnixNano": "%d", "asDouble": 5,
		"attributes": [{"key": "room", "value": {"stringValue": "attic"}}]}]}}]}]}]}`

// TestDeltas reads a delta from the data directory of a server.
func TestDeltas(t *testing.T) {
	t.Parallel()
	end := time.Now().Truncate(time.Second)
	start := end.Add(-10 * time.Second)
	dir := t.TempDir()
	server, url := serveOnListener(t, dir)
	post(t, url+"/api/v1/otlp/v1/metrics", "application/json", fmt.Sprintf(otlpDelta, start.UnixNano(), end.UnixNano()))
	require.NoError(t, server.Close())

	db := openEngine(t, dir, nil)
	q, err := query.New(db, nil)
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"{}": 5}, evaluate(t, q, `sum(increase({room="attic"}[1m]))`, end))

	sel, err := db.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: inRoom("attic")})
	require.NoError(t, err)
	defer sel.Close()
	require.Len(t, sel.Series, 1)

	var c model.Columns
	require.NoError(t, sel.Series[0].Read(&c))
	require.Len(t, c.ST, 1)
	require.Equal(t, start.UnixMilli(), temporality.Start(c.ST[0]))
}
