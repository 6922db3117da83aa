package ingest

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/shard/model"
)

// tellEvery is how often the log names a refused series, for each reason: senders tell of theirs,
// and who looks for a fault at night has the server's log.
const tellEvery = time.Minute

// refusals counts the series of which something was refused, by reason, and names some in the log.
type refusals struct {
	log     *slog.Logger
	reasons []*refusalReason
}

// refusalReason is one reason; the last in the list is for what no other is.
type refusalReason struct {
	err   error
	count prometheus.Counter
	told  rate.Sometimes
}

func newRefusals(log *slog.Logger, count *prometheus.CounterVec) *refusals {
	r := &refusals{log: log}
	for _, x := range []struct {
		name string
		err  error
	}{
		{"out_of_scope", relabeler.ErrOutOfScope}, {"bad_labels", model.ErrBadLabels}, {"bad_sample", model.ErrBadSample}, {"too_old", model.ErrTooOld},
		{"too_new", model.ErrTooNew}, {"series_limit", model.ErrSeriesLimit}, {"shared_series", errSharedSeries}, {"other", nil},
	} {
		r.reasons = append(r.reasons, &refusalReason{err: x.err, count: count.WithLabelValues(x.name), told: rate.Sometimes{Interval: tellEvery}})
	}
	return r
}

// note counts n series that were refused for a reason; series gives the first of them as text.
func (r *refusals) note(ctx context.Context, n int, why error, series func() string) {
	reason := r.reasons[len(r.reasons)-1]
	for _, x := range r.reasons {
		if x.err != nil && errors.Is(why, x.err) {
			reason = x
			break
		}
	}
	reason.count.Add(float64(n))
	reason.told.Do(func() {
		r.log.WarnContext(ctx, "rejected samples of a series (logged at most once per minute)", "err", why, "series", series())
	})
}

// noteAll counts what the storage has refused of a batch.
func (r *refusals) noteAll(ctx context.Context, b *model.Batch, rejected []model.Rejection) {
	for _, x := range rejected {
		r.note(ctx, 1, x.Err, func() string {
			if x.Series < 0 || x.Series >= len(b.Series) {
				return ""
			}
			return keyText(b.Series[x.Series].Key)
		})
	}
}
