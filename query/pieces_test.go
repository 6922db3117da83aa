package query_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	storageengine "github.com/strandline-db/strandline/engine"

	"math/rand/v2"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestPieces: series that come in pieces give the bits, counts and errors that they give whole, also
// those of a pair of senders and those of a scope with several selectors.
//
//tier:long
func TestPieces(t *testing.T) {
	now, r := time.UnixMilli(1_700_000_000_000), rand.New(rand.NewPCG(1, 1))
	db, err := storageengine.Open("data", &storageengine.Options{FS: vfs.NewMem(), Clock: clock.NewManual(now), Shards: 3, MinFreeBytes: -1, PieceSeries: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for scrape := range 12 {
		var b model.Batch
		for i := 10 * scrape; i < 10*scrape+150; i++ {
			for _, x := range [][2]string{{"alone", ""}, {"m", "a"}, {"m", "b"}} {
				ls := labels.FromStrings("__name__", x[0], "by", x[1], "i", fmt.Sprint(i), "job", fmt.Sprint(i%3))
				b.Add(ls, now.Add(time.Duration(scrape-12)*20*time.Second), math.Exp(40*r.Float64()))
			}
		}
		if _, err = db.Append(t.Context(), &b); err == nil && scrape%5 == 4 {
			err = db.Flush(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	answer := func(ctx context.Context, from model.Reader, maxSeries int, expr string) string {
		e, err := query.New(query.NewPairReader(from, "by"), &query.Options{MaxSeries: maxSeries})
		if err != nil {
			t.Fatal(err)
		}
		res, err := e.Range(query.Allowance{Samples: 1 << 30}.Context(ctx), expr, now.Add(-2*time.Minute), now, time.Minute, query.QueryOptions{Trace: true})
		if err != nil {
			return err.Error()
		}
		defer res.Close()
		return fmt.Sprint(res.Value, res.Trace.Counts)
	}
	for _, expr := range []string{
		`count by (job) ({__name__=~".+"})`, `stddev by (job) (rate(m[1m]))`, `stdvar(m{by=~"a|b"})`, `sum(alone) / avg(alone)`,
		`alone - m`, `topk(3, m)`, `count(histogram_count(m) or alone)`, `stdvar(max_over_time(alone[2m:20s]))`,
	} {
		for _, maxSeries := range []int{0, 1, 259, 260} {
			whole, pieces := answer(t.Context(), querytest.Undivided(db), maxSeries, expr), answer(t.Context(), onlyPieces{db}, maxSeries, expr)
			if refused := fmt.Sprintf("limit of %d series", maxSeries); (maxSeries == 1 || whole != pieces) && !(strings.Contains(whole, refused) && strings.Contains(pieces, refused)) {
				t.Errorf("%s, %d series:\nwhole  %.300s\npieces %.300s", expr, maxSeries, whole, pieces)
			}
		}
		for _, selectors := range [][]string{{`{job="1"}`, `{i=~".*[0-6]"}`, `{i=~"1.."}`}, {`{job!="0"}`, `{i="130"}`}, {`{__name__="alone"}`, `{i="130"}`}} {
			ctx := withScope(t, selectors...)
			whole := answer(ctx, querytest.Undivided(db), 0, expr)
			require.Contains(t, whole, "@[", "no result")
			require.Equal(t, whole, answer(ctx, onlyPieces{db}, 0, expr), "%s in %s", expr, selectors)
		}
	}
}

// onlyPieces fails a query if one of the readers above it asks for whole selections.
type onlyPieces struct{ model.Reader }

func (r onlyPieces) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	if opts.Whole {
		return nil, errors.New("asked for all at once")
	}
	return r.Reader.SelectStreams(ctx, reqs, opts)
}
