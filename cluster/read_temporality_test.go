package cluster

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// temporalityWarnings counts the log lines that name the option ReadTemporality.
type temporalityWarnings struct{ atomic.Int64 }

func (w *temporalityWarnings) Write(line []byte) (int, error) {
	w.Add(int64(bytes.Count(line, []byte("ReadTemporality"))))
	return len(line), nil
}

//tier:long
func TestNodeThatIgnoresTemporalityWarns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var warnings temporalityWarnings
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(name string, o *engine.Options) {
			o.ReadTemporality = name != "n3"
			o.Logger = slog.New(slog.NewTextHandler(&warnings, nil))
		}
		c.startAll()
		time.Sleep(30 * time.Second)
		require.Zero(t, warnings.Load(), "before any temporality is stored")

		b := &model.Batch{}
		b.Add(labels.FromStrings("__name__", "orders"), time.UnixMilli(2000), 1)
		b.ST = []int64{temporality.Record(temporality.Delta, 2000, 1000)}
		_, err := c.nodes["n1"].db.Append(t.Context(), b)
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		require.EqualValues(t, 1, warnings.Load())
	})
}
