package exec

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// podStore has the metrics usage and info for the pods from first on. It counts how often their labels are decoded.
type podStore struct {
	model.Reader
	first, pods int
	decoded     int
}

type podSeries struct {
	store  *podStore
	labels labels.Labels
	value  float64
}

func (p *podStore) SelectStreams(_ context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	var all []*model.Selection
	for _, req := range reqs {
		sel := &model.Selection{}
		for i := p.first; i < p.first+p.pods; i++ {
			ls := labels.FromStrings("__name__", oneMetric(req.Matchers), "node", fmt.Sprint(i%3), "pod", fmt.Sprintf("%06d", i))
			sel.Series = append(sel.Series, &podSeries{p, ls, float64(i)})
		}
		all = append(all, sel)
	}
	return model.Streams(all, nil)
}

func (s *podSeries) Labels() labels.Labels {
	s.store.decoded++
	return s.labels
}

func (s *podSeries) Key() []byte { return model.AppendKey(nil, s.Labels()) }

func (s *podSeries) KeyCursor() model.KeyCursor { return model.NewKeyCursor(s.Key()) }

func (s *podSeries) ReadWindows(dst *model.Columns, _ *model.Windows) error { return s.Read(dst) }

func (s *podSeries) Fingerprint() uint64 { return model.Fingerprint(model.AppendKey(nil, s.labels)) }

func (s *podSeries) Read(dst *model.Columns) error {
	dst.T = append(dst.T, 0)
	dst.V = append(dst.V, s.value)
	return nil
}

// evaluate returns the result of an instant query, and the number of times that it has decoded labels.
func (p *podStore) evaluate(t *testing.T, text string, prepared *Prepared) (_ promql.Vector, decoded int) {
	t.Helper()
	expr, err := parser.NewParser(parser.Options{}).ParseExpr(text)
	require.NoError(t, err)
	stmt := &parser.EvalStmt{Expr: expr, Start: time.UnixMilli(0), End: time.UnixMilli(0), LookbackDelta: time.Minute}
	p.decoded = 0
	res, err := Run(t.Context(), &Query{Stmt: stmt, Reader: p, Workers: 1, Prepared: prepared})
	require.NoError(t, err)
	return res.Value.(promql.Vector), p.decoded
}

const podJoin = `usage * on (pod) group_left (node) topk by (pod) (1, max by (pod, node) (info))`

func TestPreparedDecodesOnlyNewSeries(t *testing.T) {
	for _, text := range []string{`usage`, `sum by (node) (usage * 2)`, `usage and on (pod) info`, podJoin, `sum by (node) (` + podJoin + `)`} {
		store, prepared := &podStore{pods: 1000}, &Prepared{MaxBytes: 1 << 20}
		store.evaluate(t, text, prepared)
		_, decoded := store.evaluate(t, text, prepared)
		require.Zero(t, decoded, text)

		store.first++
		got, decoded := store.evaluate(t, text, prepared)
		require.LessOrEqual(t, decoded, 8, "%s: one series has ended, and one is new", text)
		want, _ := store.evaluate(t, text, nil)
		require.Equal(t, want, got, text)
	}
}

func TestPreparedStaysBounded(t *testing.T) {
	store, prepared := &podStore{pods: 1000}, &Prepared{MaxBytes: 1 << 30}
	store.evaluate(t, podJoin, prepared)
	initial := prepared.Bytes()
	require.Positive(t, initial)
	for range 40 {
		store.first += 100
		store.evaluate(t, podJoin, prepared)
		require.Less(t, prepared.Bytes(), 2*initial, "the entries of ended series accumulate")
	}

	small := &Prepared{MaxBytes: initial / 4}
	want, _ := store.evaluate(t, podJoin, nil)
	for range 3 {
		got, _ := store.evaluate(t, podJoin, small)
		require.Equal(t, want, got)
		require.LessOrEqual(t, small.Bytes(), small.MaxBytes+8*groupingBytes)
	}
}
