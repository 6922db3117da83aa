package model

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
)

// Feeder delivers samples as they are applied. It is safe for concurrent use.
type Feeder interface {
	// Subscribe returns a feed of the samples that are subsequently applied to matching series,
	// including series that do not exist yet. The feed ends when ctx is canceled. There is no gap
	// between the feed and Select:
	//
	//   - A sample applied earlier is visible to every Select that starts after Subscribe returns.
	//   - A sample applied later is added to the feed before it is visible to Select.
	Subscribe(ctx context.Context, req *FeedRequest) (Feed, error)
}

// FeedRequest selects the series of a feed and configures its buffer. Zero values select the
// defaults.
type FeedRequest struct {
	// Matchers must all match. An empty list matches every series.
	Matchers []*labels.Matcher
	// MaxSeries is the maximum number of matching series over the life of the feed. Exceeding it
	// causes a *LimitError. 0: no limit.
	MaxSeries int
	// Buffer is the maximum number of unread samples. Further samples are dropped from the feed and
	// counted in FeedBatch.Lost. Default: 65536.
	Buffer int
	// Wake, if set, is called when WakeAt samples are buffered (default: 1), or when the feed drops
	// samples or fails. It is not called again before the next Poll. It runs on the goroutine that
	// applies writes, with no lock held, and must not block. If WakeAt is in the thousands, the
	// call may be late by up to 2,000 samples per shard.
	Wake   func()
	WakeAt int
}

// Feed is a subscription to applied samples. Only Close is safe for concurrent use. A slow reader
// never blocks writes.
type Feed interface {
	// Poll fills dst with the samples applied since the last call, without blocking. The samples of
	// one log entry are never split across calls. An error ends the feed; it is a *LimitError,
	// ErrClosed or the error of the context.
	Poll(dst *FeedBatch) error
	// Next is like Poll, but first blocks until Wake would be called or ctx is canceled.
	Next(ctx context.Context, dst *FeedBatch) error
	// Close ends the feed and releases its resources. It is idempotent.
	Close()
}

// FeedBatch is the result of one Poll. The reader owns its memory and may pass it to the next Poll.
// Labels and histograms are immutable and may be retained.
type FeedBatch struct {
	// Series lists the series that appear in the feed for the first time. A series that was evicted
	// from memory and becomes active again is listed again with a new number.
	Series []FeedSeries
	// Samples are in the order in which they were applied to each series. Timestamps may be out of
	// order or repeat, in which case the later sample replaces the earlier one. Retries of a stored
	// sample are omitted.
	Samples []FeedSample
	// Matched is the number of series that the feed watches, or 0 if that is not known.
	Matched int
	// Applied is the position of the feed. All matching samples up to it have been delivered.
	Applied Applied
	// Lost is the number of samples after these that were dropped because the buffer was full.
	Lost int64
	// Reset means that samples delivered earlier may no longer be valid, because another replica's
	// state was installed. After Lost or Reset, a reader that keeps state must rebuild it with a
	// Select, whose result includes this batch's Samples.
	Reset bool
	// Lacks means that some shards are temporarily unavailable or may be lagging. Their samples
	// arrive late, or are lost; a loss is reported by a later Reset.
	Lacks bool
	// Cut is the retention cutoff in milliseconds, or math.MinInt64 if there is none. Earlier
	// samples have been removed.
	Cut int64
	// Expired, unless it is 0, reports that retention rules have removed the samples of some series
	// before this time, in milliseconds. A reader that holds such samples treats it like Reset.
	Expired int64
}

// FeedSeries assigns a number to a series within one feed.
type FeedSeries struct {
	ID     uint32
	Labels labels.Labels
}

// FeedSample is one applied sample: a float, or a histogram if Hist is set.
type FeedSample struct {
	Series uint32
	T, ST  int64 // milliseconds; ST is 0 when not given, and is decoded with temporality.Start
	V      float64
	Hist   *HistogramSample
}

// Empty reports whether the batch contains nothing that a reader must process.
func (b *FeedBatch) Empty() bool {
	return len(b.Samples) == 0 && len(b.Series) == 0 && b.Lost == 0 && !b.Reset
}
