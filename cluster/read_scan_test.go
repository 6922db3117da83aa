package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// TestScan visits more series than any node can select at once, in local and in remote shards.
//
//tier:long
func TestScan(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const series = 16_000
		c := emptyTrio(t, Options{}, nil)
		c.adjust = func(o *Options) { o.Budget = budget.New(budget.Options{Bytes: 2 << 20}) }
		c.startAll()
		b := &model.Batch{}
		for i := range series {
			b.Add(labels.FromStrings("__name__", "wide", "id", fmt.Sprint(i)), time.Unix(1, 0), float64(i))
		}
		_, err := c.nodes["n1"].db.Append(t.Context(), b)
		require.NoError(t, err)
		c.join("n4", "n1") // It has no replicas.
		scan := func(name string, fn func(model.Series) error) error {
			n := c.nodes[name].node
			ctx, _, err := n.Sync(t.Context(), Wanted{Level: Linearizable})
			require.NoError(t, err)
			return n.Reader().Scan(ctx, everything(), fn)
		}
		check := func(name string) {
			seen := map[string]bool{}
			require.NoError(t, scan(name, func(s model.Series) error {
				var cols model.Columns
				err := s.Read(&cols)
				id := s.Labels().Get("id")
				if seen[id] || fmt.Sprint(cols.V) != "["+id+"]" {
					return fmt.Errorf("series %s: repeated: %t, values: %v, error: %w", id, seen[id], cols.V, err)
				}
				seen[id] = true
				return err
			}), name)
			require.Equal(t, series, len(seen), name)
		}
		check("n1")
		check("n4")

		visits := 0
		require.ErrorIs(t, scan("n4", func(model.Series) error {
			visits++
			return model.ErrUnavailable
		}), model.ErrUnavailable)
		require.Equal(t, 1, visits, "another replica would repeat the visited series")
		time.Sleep(time.Second)
		for name, m := range c.nodes {
			require.Empty(t, m.node.opts.Budget.Status().Reads, name)
		}

		require.NoError(t, c.nodes["n2"].node.MoveShard(t.Context(), 1, "n1", "n4"))
		c.planEnds(placement.PlanDone)
		c.stop("n2")
		time.Sleep(10 * time.Second)
		check("n4")
	})
}
