package quota

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// strict refuses bad labels, and counts the other series as a sample each.
type strict struct{}

func (strict) Append(_ context.Context, b *model.Batch) (res model.AppendResult, _ error) {
	for i, s := range b.Series {
		if _, err := model.CanonicalKey(nil, s.Key); err != nil {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: err})
		} else {
			res.Samples++
		}
	}
	return res, nil
}

func newQuotas(t *testing.T) (*Quotas, *clock.Manual) {
	clk := clock.NewManual(time.Unix(1e9, 0))
	q, err := New(nil, clk)
	if err != nil {
		t.Fatal(err)
	}
	return q, clk
}

func requestOf(q *Quotas, l Limits) *fasthttp.RequestCtx {
	rc := &fasthttp.RequestCtx{}
	q.Attach(rc, &Caller{Name: "ann", Limits: l})
	return rc
}

func TestSeries(t *testing.T) {
	q, clk := newQuotas(t)
	for _, c := range []struct {
		what   string
		after  time.Duration
		limit  int
		series string // each by the names of its labels
		want   string // . stored, L beyond the limit, B bad labels
		used   float64
	}{
		{"bad labels take no place", 0, 2, "xx ab ab", "B..", 0.5},
		{"known series go on, with labels in any order", 0, 2, "c d xx ba e", ".LB.L", 1},
		{"a lower limit takes no place away", 30 * time.Minute, 1, "ab d", ".L", 2},
		{"a place is kept for an hour", 30 * time.Minute, 2, "d", "L", 1},
		{"and then is another's", time.Minute, 2, "d c ab", ".L.", 1},
	} {
		clk.Advance(c.after)
		b := &model.Batch{}
		for names := range strings.FieldsSeq(c.series) {
			var key []byte
			for _, name := range names {
				key = model.AppendKeyLabel(key, string(name), "v")
			}
			b.Series = append(b.Series, model.BatchSeries{Key: key})
		}
		res, err := Append(Context(t.Context(), requestOf(q, Limits{Series: c.limit})), strict{}, b)
		got := []byte(strings.Repeat(".", len(b.Series)))
		for _, x := range res.Rejected {
			if got[x.Series] = 'B'; errors.Is(x.Err, model.ErrSeriesLimit) {
				got[x.Series] = 'L'
			}
		}
		if used := testutil.ToFloat64(q); err != nil || string(got) != c.want || res.Samples != strings.Count(c.want, ".") || used != c.used {
			t.Errorf("%s: %s, %d stored, %v used, %v", c.what, got, res.Samples, used, err)
		}
	}
}

// TestLargestQuery: what is told of queries is the largest of the last five minutes.
func TestLargestQuery(t *testing.T) {
	q, clk := newQuotas(t)
	m := Allowance(requestOf(q, Limits{QuerySamples: 100})).Meter
	for i, c := range []struct {
		samples int64
		used    float64
	}{{90, 0.9}, {50, 0.9}, {10, 0.5}, {500, 1}} {
		m.Queried(c.samples)
		if used := testutil.ToFloat64(q); used != c.used {
			t.Errorf("%d: %v used, want %v", i, used, c.used)
		}
		clk.Advance(3 * time.Minute)
	}
	if n := testutil.ToFloat64(q.refused); n != 1 {
		t.Errorf("%v are refused", n)
	}
}

// TestStreams: an answer is a read for as long as it is made.
func TestStreams(t *testing.T) {
	q, _ := newQuotas(t)
	ann := &Caller{Limits: Limits{Reads: 1}}
	end := Streams(requestOf(q, ann.Limits))
	during := q.Over(ann, true)
	end()
	if after := q.Over(ann, true); during != Reads || after != "" {
		t.Errorf("over %q, then %q", during, after)
	}
}
