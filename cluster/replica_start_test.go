package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestWritesWhileLoading holds the start of a node where it loads its shards. It acknowledges writes
// meanwhile, which all replicas come to have. A new series under a limit is not let in uncounted.
func TestWritesWhileLoading(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 5)
		c.flush("n2")
		c.stop("n2")
		held, above := make(chan struct{}), make(chan error, 1)
		c.engine = func(_ string, o *engine.Options) {
			o.SeriesLimits.PerMetric = 10
			o.FS = vfs.NewFault(o.FS, func(op vfs.Op) error {
				if op.Kind == vfs.OpList && strings.HasSuffix(op.Path, "/warm") {
					<-held
				}
				return nil
			})
		}
		m, err := c.openWhile("n2", func(m *member) {
			defer close(held)
			go func() {
				b := &model.Batch{}
				b.Add(labels.FromStrings("__name__", "m", "s", "one more"), time.Unix(1, 0), 1)
				res, err := m.starting.Append(t.Context(), b)
				above <- errors.Join(err, res.Err())
			}()
			for from := int64(5); from < 20; from += 5 {
				if err := c.writeAt(m, from, 5); err != nil {
					t.Error(err)
				}
			}
			c.check("n3")
		})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes["n2"] = m
		if err := <-above; !errors.Is(err, model.ErrSeriesLimit) {
			t.Errorf("a series above the limit: %v", err)
		}
		c.checkAll()
		c.sameHashes()
	})
}
