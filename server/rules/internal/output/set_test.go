package output

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

func TestOnlyChangedResultsAreRelabeled(t *testing.T) {
	var o Set
	relabeled := func(pods string) (all string) {
		var v promql.Vector
		for _, pod := range pods {
			v = append(v, promql.Sample{Metric: labels.FromStrings("pod", string(pod))})
		}
		r, err := o.Match(v, &auth.Access{}, func(ls labels.Labels) (labels.Labels, error) {
			all += ls.Get("pod")
			return ls, nil
		})
		require.NoError(t, err)
		o.Replace(r, nil)
		require.Len(t, o.byKey, len(pods), "the index of the series")
		return all
	}
	require.Equal(t, "abdefg", relabeled("abdefg"), "relabeled at first")
	require.Empty(t, relabeled("abdefg"), "relabeled without a change")
	require.Equal(t, "c", relabeled("abcdefg"), "relabeled after a result was added")
	require.Equal(t, "e", relabeled("abcefg"), "relabeled after a result was removed")
}
