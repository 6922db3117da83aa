package otlp

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/config"
	"github.com/stretchr/testify/require"
)

// The points share all or only their first attributes, because a long one ends a cached set. There are more sets than
// the cache has entries.
func TestRepeatedAttributesTranslateAsPrometheus(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	values := []string{"1", "2", "3", "4", "5", "6", strings.Repeat("long", 40)}
	var points []string
	for i := range 3000 {
		var attributes []string
		for k := range rng.IntN(7) {
			attributes = append(attributes, fmt.Sprintf(`{"key":"k%d","value":{"stringValue":%q}}`, k, values[rng.IntN(len(values))]))
		}
		points = append(points, fmt.Sprintf(`{"timeUnixNano":"170000%04d000000000","asInt":1,"attributes":[%s]}`, i, strings.Join(attributes, ",")))
	}
	body := toProto(t, request(gauge(points...)))
	want := translateAsPrometheus(t, decodeAsCollector(t, typeProtobuf, body), config.DefaultOTLPConfig)
	c := newComparison(t)
	for range 2 {
		got, complete := c.send(t, typeProtobuf, body)
		require.True(t, complete, "all points are accepted")
		require.Equal(t, want, got)
	}
}
