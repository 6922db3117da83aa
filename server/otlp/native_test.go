package otlp

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
)

func TestZeroThreshold(t *testing.T) {
	for field, median := range map[string]float64{`"zeroThreshold":0.5,`: 0.3125, ``: 0.625 * defaultZeroThreshold} {
		document := request(`{"name":"h","exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[{` + field +
			`"timeUnixNano":"1700000000000000000","count":"10","sum":5,"zeroCount":"8","positive":{"bucketCounts":["2"]}}]}}`)
		for kind, body := range map[string][]byte{typeJSON: []byte(document), typeProtobuf: toProto(t, document)} {
			_, store := ours(t, kind, body, false)
			engine, err := query.New(store, nil)
			require.NoError(t, err)

			res, err := engine.Instant(t.Context(), "histogram_quantile(0.5, h)", time.Unix(1700000000, 0), query.QueryOptions{})
			require.NoError(t, err)
			require.InEpsilon(t, median, res.Value.(promql.Vector)[0].F, 1e-9, "%s with %s", kind, field)
			res.Close()
		}
	}
}
