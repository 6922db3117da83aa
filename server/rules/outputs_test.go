package rules

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// faultyAppender records the last batch, and fails or rejects series as configured.
type faultyAppender struct {
	err    error
	reject float64 // the value of the samples to reject
	batch  []string
}

func (a *faultyAppender) Append(_ context.Context, b *model.Batch) (res model.AppendResult, _ error) {
	for i, s := range b.Series {
		v := b.V[s.From]
		if value.IsStaleNaN(v) {
			a.batch = append(a.batch, fmt.Sprint(model.KeyLabels(s.Key), " stale"))
		} else {
			a.batch = append(a.batch, fmt.Sprint(model.KeyLabels(s.Key), " ", v))
		}
		if v == a.reject {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: model.ErrSeriesLimit})
		}
	}
	return res, a.err
}

func constantQuery(v promql.Vector) QueryFunc {
	return func(context.Context, string, time.Time) (promql.Vector, error) { return slices.Clone(v), nil }
}

// TestOutputsAgainstModel compares the batches of a rule with those of a model that labels every result, while
// results come, go, change their order and collide, writes fail, the scope changes and the rule is handed over.
func TestOutputsAgainstModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	tenants := []string{"", "a", "b"}
	accesses := map[string]*auth.Access{"": {}}
	for _, tenant := range tenants[1:] {
		accesses[tenant] = auth.NewAccess("", scope.New([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "tenant", tenant)}))
	}
	spec := &Spec{Name: "out", Labels: labels.FromStrings("kind", "recorded")}
	r, tenant := newRule(spec, nil), ""
	var inputs []labels.Labels
	wrote := map[string]bool{}
	for round := range 3000 {
		switch at := rng.IntN(len(inputs) + 1); rng.IntN(12) {
		case 0, 1, 2, 3: // Inputs that differ only in kind have the same output.
			pod := []string{"", fmt.Sprint(rng.IntN(60))}[min(1, rng.IntN(10))]
			input := labels.NewBuilder(labels.EmptyLabels()).Set("pod", pod).Set("kind", []string{"", "x"}[rng.IntN(2)])
			inputs = slices.Insert(inputs, at, input.Labels())
		case 4, 5:
			inputs = slices.Delete(inputs, at, min(len(inputs), at+1+rng.IntN(2)))
		case 6:
			slices.Reverse(inputs[at:])
		case 7:
			tenant = tenants[rng.IntN(len(tenants))]
		case 8:
			r = &rule{spec: spec, wrote: r.wrote.Clone()}
		case 9:
			series := r.wrote.Labels()
			r = newRule(spec, nil)
			r.wrote.Add(series)
		}
		to := &faultyAppender{reject: float64(rng.IntN(100))}
		if rng.IntN(10) == 0 {
			to.err = errors.New("unavailable")
		}
		var v promql.Vector
		var want []string
		accepted := map[string]bool{}
		for i, input := range inputs {
			v = append(v, promql.Sample{Metric: input, F: float64(i)})
			name := labels.NewBuilder(input).Set("__name__", "out").Set("kind", "recorded").Set("tenant", tenant).Labels().String()
			want = append(want, fmt.Sprint(name, " ", i))
			accepted[name] = float64(i) != to.reject
		}
		matched, err := r.record(accesses[tenant].Context(t.Context()), constantQuery(v), time.UnixMilli(1), 0)
		if len(accepted) < len(inputs) {
			require.ErrorIs(t, err, ErrDuplicate, "round %d: recording %v", round, inputs)
			inputs = inputs[:len(inputs)/2]
			continue
		}
		require.NoError(t, err, "round %d: recording %v", round, inputs)
		for output := range wrote {
			if _, continued := accepted[output]; !continued {
				want = append(want, output+" stale")
			}
		}
		err = r.store(t.Context(), to, matched, 1)
		require.ElementsMatch(t, want, to.batch, "round %d: the batch", round)
		require.Equal(t, len(want) > 0 && to.err != nil || int(to.reject) < len(inputs), err != nil, "round %d: whether storing fails: %v", round, err)
		if to.err == nil {
			maps.DeleteFunc(accepted, func(_ string, ok bool) bool { return !ok })
			wrote = accepted
		}
		require.Len(t, r.wrote.Labels(), len(wrote), "round %d: the written series", round)
	}
}
