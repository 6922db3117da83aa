package live

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxFeeds is the maximum number of feeds per stepped evaluation.
	maxFeeds = 16
	// feedRetry is how long a tracker works without feeds before it tries to open them again.
	feedRetry = time.Minute
	// feedWarmup is the time in which a new feed announces all active series.
	feedWarmup = 5 * time.Minute
)

// tracker reports which closed steps of a stepped evaluation late samples may have changed.
//
// It follows one feed per selector. That is not possible with too many selectors or series, or if
// samples arrive faster than the feeds can buffer them. The tracker is then in polling mode: it has
// no feeds and always reports the steps within the horizon, which the evaluation re-evaluates
// periodically. It reports the older steps once per feedRetry.
type tracker struct {
	e            *evaluation
	feeds        []sampleFeed // one per reach of the plan; nil: not open
	pollingSince time.Time    // zero: not in polling mode
	announced    int          // series that the feeds have announced
	initial      int          // those announced within feedWarmup, which estimates the active ones
	opened       time.Time
	batch        model.FeedBatch
	bytes        int64 // of the feeds
}

func (k *tracker) polling() bool { return !k.pollingSince.IsZero() }

// open subscribes to the series that the expression reads, or enters polling mode.
func (k *tracker) open(ctx context.Context) error {
	if len(k.e.plan.reaches) > maxFeeds {
		return k.fail(model.ErrLimit)
	}
	k.opened = k.e.hub.opts.Clock.Now()
	k.feeds = []sampleFeed{} // there may be no selector
	e := k.e                 // A feed may call Wake while close resets k.
	for _, r := range e.plan.reaches {
		feed, err := e.openFeed(ctx, &model.FeedRequest{
			Matchers: r.matchers, MaxSeries: k.maxSeries(), Buffer: buffered, WakeAt: buffered / 2,
			Wake: func() { e.hub.sched.kick(e) },
		})
		if err != nil {
			return k.fail(err)
		}
		k.feeds = append(k.feeds, feed)
	}
	return nil
}

// fail closes the feeds. If err is a limit, it enters polling mode and returns nil.
func (k *tracker) fail(err error) error {
	k.close()
	if !errors.Is(err, model.ErrLimit) {
		return err
	}
	k.pollingSince = k.e.hub.opts.Clock.Now()
	return nil
}

func (k *tracker) close() {
	for _, f := range k.feeds {
		f.Close()
	}
	*k = tracker{e: k.e}
}

func (k *tracker) maxSeries() int { return max(k.e.hub.opts.MaxSamples/seriesCost, 1) }

// takeChanges returns the times of the steps up to last that may have changed since the previous
// call.
func (k *tracker) takeChanges(ctx context.Context, last int64) (span, error) {
	if k.polling() && k.e.hub.opts.Clock.Now().Sub(k.pollingSince) < feedRetry {
		return k.e.correctable(), nil
	}
	changed := none
	// The feeds remember inactive series too, so they are reopened when there are many.
	if k.feeds == nil || mostlyEnded(k.announced, k.initial) {
		k.close()
		if err := k.open(ctx); err != nil || k.polling() {
			return always, err
		}
		changed = always // samples applied before now are in no feed
	}
	k.bytes = 0
	for i, f := range k.feeds {
		err := f.Poll(&k.batch)
		if err == nil && k.batch.Lost > 0 {
			err = model.ErrLimit
		}
		if err != nil {
			return always, k.fail(err)
		}
		if k.batch.Reset {
			changed = always
		}
		if k.batch.Cut > math.MinInt64 || k.batch.Expired != 0 { // Clients can keep older steps that have expired.
			changed.add(k.e.correctable().from, always.to)
		}
		k.announced += len(k.batch.Series)
		k.bytes += feedBytes(&k.batch, k.announced/len(k.feeds))
		for j := range k.batch.Samples {
			if s := k.e.plan.reaches[i].steps(k.batch.Samples[j].T); !s.empty() && s.from <= last {
				changed.add(s.from, s.to)
			}
		}
	}
	if k.initial == 0 || k.e.hub.opts.Clock.Now().Sub(k.opened) < feedWarmup {
		k.initial = min(k.announced, len(k.feeds)*k.maxSeries())
	}
	return changed, nil
}
