package starttime

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/strandline-db/strandline/shard/model/temporality"
)

func TestOnlyRealStartsAreStored(t *testing.T) {
	want := temporality.Record(temporality.Cumulative, 0, 1_700_000_000_250)
	require.Equal(t, want, FromSeconds(1_700_000_000.25))
	require.Equal(t, want, FromProtobuf(&timestamppb.Timestamp{Seconds: 1_700_000_000, Nanos: 250_999_999}))

	// Without a check, 4e10 seconds would be stored as a delta.
	for _, seconds := range []float64{0, -1, math.NaN(), math.Inf(1), 4e10, 1.7e12, 1.7e18} {
		require.Zero(t, FromSeconds(seconds), seconds)
	}
	require.Zero(t, FromProtobuf(nil))
	require.Zero(t, FromProtobuf(timestamppb.New(time.Time{})))
}

func TestRole(t *testing.T) {
	for line, want := range map[string]Role{
		`a_total 1`: Sample, `a{quantile="1"}`: Sample, `a_bucket{le="1"} 1`: Sample, `{"a_sum",b="c"} 1`: Sample, `a`: Sample,
		`a_created 1`: Created, `a_created{b="c"}`: Created, `{"a_created"} 1`: Created,
		`a_b_created 1`: Unrelated, `a_created2 1`: Unrelated, `b_created 1`: Unrelated, `a_created_total 1`: Unrelated,
		`{"a_created"="b","c"} 1`: Unrelated, `{"a_created b"} 1`: Unrelated, ``: Unrelated,
	} {
		require.Equal(t, want, NewFamily("a", "counter").Role([]byte(line)), line)
		require.Equal(t, Unrelated, NewFamily("a", "gauge").Role([]byte(line)), line)
	}
}
