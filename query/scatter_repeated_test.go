package query_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// separateNodes has a cached engine for each node of a spread, and one that queries them.
type separateNodes struct {
	*spread
	t             *testing.T
	store         *querytest.Store
	engines       []*query.Engine
	whole, far    *query.Engine
	responseBytes atomic.Int64
	// intercept, if set, can replace the outcome of a fragment.
	intercept func(node int, request []byte) error
}

func newSeparateNodes(t *testing.T, nodes int, cacheBytes int64) *separateNodes {
	c := &separateNodes{t: t, store: querytest.New()}
	c.whole = newEngine(t, c.store, nil)
	c.far, c.spread = spreadEngine(t, c.store, nodes, &query.Options{CacheBytes: cacheBytes})
	for range nodes {
		c.engines = append(c.engines, newEngine(t, c.store, &query.Options{CacheBytes: cacheBytes}))
	}
	c.work = func(ctx context.Context, r model.Reader, request []byte) ([]byte, error) {
		node := r.(*share).i
		b, err := c.engines[node].Fragment(ctx, r, request)
		c.responseBytes.Add(int64(len(b)))
		if err == nil && c.intercept != nil {
			err = c.intercept(node, request)
		}
		return b, err
	}
	return c
}

// writePods stores a sample of the pods from first to before end.
func (c *separateNodes) writePods(first, end int, at time.Time) {
	b := &model.Batch{}
	for i := first; i < end; i++ {
		for container := range 2 {
			b.Add(labels.FromStrings("__name__", "x", "container", fmt.Sprint(container), "image", "registry.example.com/team/application:1.2.3",
				"pod", fmt.Sprint("a-pod-with-a-long-name-", i)), at, float64(i*7%100+container)+float64(at.Unix()))
		}
	}
	_, err := c.store.Append(c.t.Context(), b)
	require.NoError(c.t, err)
}

// check compares a result with that of a single node, and returns the size of the responses.
func (c *separateNodes) check(expr string, at time.Time) int64 {
	c.responseBytes.Store(0)
	var results []string
	for _, e := range []*query.Engine{c.whole, c.far} {
		res, err := e.Instant(c.t.Context(), expr, at, query.QueryOptions{Lookback: time.Second})
		require.NoError(c.t, err, expr)
		results = append(results, res.String())
		res.Close()
	}
	require.Equal(c.t, results[0], results[1], expr)
	return c.responseBytes.Load()
}

var repeatedFragments = []string{`max by (pod) (x)`, `count without (container) (-x)`, `x > 20`, `abs(x)`, `topk by (pod) (1, x)`,
	`x / on (pod) group_left max by (pod) (x)`, `max by (pod, c) (x * on (pod) group_left (c) label_replace(x{container="1"}, "c", "$1", "pod", ".*(.)"))`,
	`stddev by (container) (x{image!=""})`, `max by (id) (label_join(label_replace(x, "pod", "<$1>", "pod", "(.*)"), "id", "/", "container", "pod"))`}

//tier:long
func TestRepeatedFragmentsOmitLabels(t *testing.T) {
	c, at := newSeparateNodes(t, 3, 16<<20), time.Unix(10, 0)
	c.writePods(0, 300, at)
	for _, expr := range repeatedFragments {
		var sizes []int64
		for range 6 {
			sizes = append(sizes, c.check(expr, at))
		}
		require.Less(t, sizes[5], slices.Max(sizes)/5, "%s: %v", expr, sizes)
	}
}

func TestRepeatedFragmentsWithCommaInLabelName(t *testing.T) {
	c, at := newSeparateNodes(t, 3, 16<<20), time.Unix(10, 0)
	c.writePods(0, 20, at)
	for range 3 {
		c.check(`count by (container, pod) (x)`, at)
		c.check(`count by ("container, pod") (x)`, at)
	}
}

// TestRepeatedFragmentsWithFaults repeats queries while pods are replaced, responses are lost, nodes restart, caches are
// emptied, and series move between nodes.
//
//tier:long
func TestRepeatedFragmentsWithFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, r *rand.Rand) {
		cacheBytes := []int64{40 << 10, 16 << 20}[r.IntN(2)]
		c, first := newSeparateNodes(t, 3, cacheBytes), 0
		for round := range int64(40) {
			at, victim := time.Unix(10*round, 0), r.IntN(3)
			first += r.IntN(30)
			c.writePods(first, first+100, at)
			c.intercept = nil
			switch r.IntN(10) {
			case 0:
				c.intercept = func(node int, _ []byte) error {
					if node == victim {
						return errors.New("the response was lost")
					}
					return nil
				}
			case 1:
				c.engines[victim] = newEngine(t, c.store, &query.Options{CacheBytes: cacheBytes})
			case 2:
				c.far.LimitCacheBytes(0)
				c.far.LimitCacheBytes(cacheBytes)
			case 3:
				c.nodes = 2 + r.IntN(2)
			}
			for _, expr := range repeatedFragments {
				c.check(expr, at)
			}
			for _, e := range append([]*query.Engine{c.far}, c.engines...) {
				require.LessOrEqual(t, e.CacheStats().Bytes, cacheBytes/2)
			}
		}
	})
}

// TestPerSeriesPushDown lists expressions that do and do not read samples from other nodes.
func TestPerSeriesPushDown(t *testing.T) {
	c, at := newSeparateNodes(t, 3, 0), time.Unix(10, 0)
	c.writePods(0, 20, at)
	blind := newEngine(t, &noSelect{c.spread}, nil)
	for expr, pushed := range map[string]bool{
		`x > 4e9`: true, `absent(x)`: true, `absent(x{pod="none"})`: true, `absent(x{pod=~".*-3",container="0"})`: true, `absent(x > 4e9)`: true,
		`absent_over_time(y{a="b"}[1m])`: true, `absent(x) or absent(y)`: true, `stddev(x * 2)`: true, `sort(abs(x @ 10))`: true,
		`2 * label_replace(x > 50, "a", "b", "", "")`: true, `scalar(x == 10)`: true,
		`count by (a) (label_replace(x, "a", "$1", "pod", ".*(.)"))`: true, `topk(3, -label_join(x, "pod", "/", "pod", "image"))`: true,
		`max(label_replace(x, "pod", "$1", "pod", "a-(.*)") > 50)`: true, `count(label_replace(x, "a", "$1", "__name__", "(.*)"))`: false,
		`x`: false, `stddev((x))`: false, `abs(x) / abs(x)`: false, `{image!=""} > 5`: false, `x[1m]`: false,
	} {
		c.check(expr, at)
		res, err := blind.Instant(t.Context(), expr, at, query.QueryOptions{})
		require.Equal(t, pushed, err == nil, "%s: %v", expr, err)
		if err == nil {
			res.Close()
		}
	}
}

// TestRelabeledDuplicatesOnDifferentNodes checks that a duplicate is an error even if no node has both series.
func TestRelabeledDuplicatesOnDifferentNodes(t *testing.T) {
	c, at := newSeparateNodes(t, 3, 16<<20), time.Unix(10, 0)
	c.writePods(0, 20, at)
	for pod := range 20 {
		relabeled := fmt.Sprintf(`label_replace(x{pod=~".*-%d"}, "container", "same", "", "")`, pod)
		for _, expr := range []string{"count(" + relabeled + ")", "max(" + relabeled + " > 4e9)"} {
			_, want := c.whole.Instant(t.Context(), expr, at, query.QueryOptions{})
			require.Error(t, want)
			for range 3 {
				_, err := c.far.Instant(t.Context(), expr, at, query.QueryOptions{})
				require.EqualError(t, err, want.Error())
			}
		}
	}
}

// TestUnnumberedFragmentIsDeclined checks that a request of an earlier version makes its sender read the raw samples.
func TestUnnumberedFragmentIsDeclined(t *testing.T) {
	store := querytest.New()
	load(t, store, 5, 2)
	req := &partial.Request{Op: partial.Count, Text: "m", Start: time.Unix(1, 0), End: time.Unix(1, 0), Lookback: time.Minute, Extended: true}
	response, err := newEngine(t, store, nil).Fragment(t.Context(), store, req.Append(nil))
	require.NoError(t, err)
	answers, err := new(partial.ReceivedLabels).Parse(&budget.Meter{}, [][]byte{response}, req, 1000)
	require.NoError(t, err)
	require.Contains(t, answers[0].Unfit, "unsupported version")
}

// TestMalformedResponseIsNoRejection checks that one failed query does not turn off push-down for others.
func TestMalformedResponseIsNoRejection(t *testing.T) {
	c, at := newSeparateNodes(t, 3, 0), time.Unix(10, 0)
	c.writePods(0, 20, at)
	c.intercept = func(int, []byte) error { return partial.ErrMalformed }
	c.check(`max(x)`, at)
	c.intercept = nil
	require.NotZero(t, c.check(`absent(x)`, at))
}
