package embedded

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestKeysEqualThoseOfPrometheusLabels(t *testing.T) {
	names := []string{"", "A", "__name__", "a", "ab", "b", "job", "ü", "x", "y", "z"}
	values := []string{"", "1", "two", strings.Repeat("long", 40)}
	rng := rand.New(rand.NewPCG(1, 1))

	var e keyEncoder
	for range 20 {
		var got, want [][]byte
		for range 100 {
			s := Sample{Name: values[1+rng.IntN(2)], Labels: Labels{}}
			for range rng.IntN(1 + rng.IntN(20)) {
				s.Labels[names[rng.IntN(len(names))]] = values[rng.IntN(len(values))]
			}
			got = append(got, e.encode(&s))

			b := labels.NewBuilder(labels.EmptyLabels())
			for name, value := range s.Labels {
				b.Set(name, value)
			}
			want = append(want, model.AppendKey(nil, b.Set("__name__", s.Name).Labels()))
		}
		require.Equal(t, want, got)
		e.reset()
	}
}
