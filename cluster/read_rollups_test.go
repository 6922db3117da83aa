package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

func rolledUp(trace *query.Trace) int64 {
	n := trace.RolledUp
	for _, p := range trace.Parts {
		n += rolledUp(p)
	}
	return n
}

// rawReader returns series that always decode all of their samples.
func rawReader(r model.Reader) model.Reader {
	return model.Wrap(r, model.Middleware{Select: func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		streams, err := next(ctx, reqs)
		for _, s := range streams {
			s.Map(func(list []model.Series) (raw []model.Series, _ error) {
				for _, x := range list {
					raw = append(raw, model.NewSeries(x.Labels(), x.Read))
				}
				return raw, nil
			})
		}
		return streams, err
	}})
}

// TestRemoteRollups queries a node that holds no shards. The nodes that do must use their rollups,
// with and without push-down, and the results must equal those from raw samples.
func TestRemoteRollups(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const series, samples, days = 6, 3 * 24 * 120, 3
		c := newTrio(t, Options{})
		b := &model.Batch{}
		for s := range series {
			from := len(b.T)
			for i := range samples {
				b.T, b.V = append(b.T, int64(i*30_000+s*1001)), append(b.V, float64(i%(1000+s)*3+i%3))
			}
			key := model.AppendKey(nil, labels.FromStrings("__name__", "long", "s", fmt.Sprint(s)))
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: from, To: len(b.T)})
		}
		if res, err := c.nodes["n1"].db.Append(t.Context(), b); err != nil || res.Samples != len(b.T) {
			t.Fatalf("stored %d samples: %v", res.Samples, err)
		}
		for name, m := range c.nodes {
			c.flush(name)
			if err := m.db.Maintain(t.Context()); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		c.join("n4", "n1")
		engines := c.working()
		raw, err := query.New(rawReader(c.nodes["n1"].db), nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx, _, err := c.nodes["n4"].node.Sync(t.Context(), Wanted{Level: Linearizable})
		if err != nil {
			t.Fatal(err)
		}
		for _, expr := range []string{
			`long`, `rate(long[2h30s])`, `avg_over_time(long[2h]) / delta(long[2h])`, `min_over_time(long[2h]) / max_over_time(long[2h])`,
			`max(rate(long[2h30s]))`, `sum(long)`,
		} {
			var results [2]*query.Result
			for i, e := range []*query.Engine{engines["n4"], raw} {
				if results[i], err = e.Range(ctx, expr, time.Unix(3600, 0), time.Unix(days*86400, 0), 2*time.Hour, query.QueryOptions{Trace: true}); err != nil {
					t.Fatalf("%s: %v", expr, err)
				}
				defer results[i].Close()
			}
			if got, want := results[0].String(), results[1].String(); got != want || want == "" {
				t.Errorf("%s:\ngot  %s\nwant %s", expr, got, want)
			}
			if got, ref := rolledUp(results[0].Trace), rolledUp(results[1].Trace); got < series*samples*3/4 || ref > 0 {
				t.Errorf("%s: %d samples came from rollups, and %d for the reference", expr, got, ref)
			}
		}
	})
}
