package scraper

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// startRecorder records which series of the last batch have a start timestamp.
type startRecorder struct{ started []string }

func (r *startRecorder) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	r.started = nil
	for _, s := range b.Series {
		if b.StartAt(s.From) != 0 {
			r.started = append(r.started, string(model.KeyValue(s.Key, "age")))
		}
	}
	return model.AppendResult{}, nil
}

func TestFirstScrapeOmitsOldStarts(t *testing.T) {
	f := newTermFixture(t, nil)
	f.now = time.Unix(1_800_000_000, 0)
	recorder := &startRecorder{}
	f.scraper.o.Appender = recorder

	lines := []string{"# TYPE orders counter"}
	for _, age := range []time.Duration{time.Minute, 20 * time.Hour} {
		lines = append(lines, fmt.Sprintf("orders_total{age=%q} 5", age), fmt.Sprintf("orders_created{age=%q} %d", age, f.now.Add(-age).Unix()))
	}

	for _, version := range []string{"a", "b"} {
		target := newTarget("shop", "version", version)
		f.fail(target, errors.New("unreachable"))
		f.scrapeFully(target, lines...)
		require.Equal(t, []string{"1m0s"}, recorder.started)

		f.scrapeFully(target, lines...)
		require.Equal(t, []string{"1m0s", "20h0m0s"}, recorder.started)
	}
}
