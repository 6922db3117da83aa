package samplediff

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// maxResends limits how often a part is sent again because the source has received late samples.
const maxResends = 2

// CopyOptions configure Copy.
type CopyOptions struct {
	Options
	Source Source
	// Destination is nil if it cannot be read. All samples are then sent, and none is verified.
	Destination *Server
	Sender      Sender        // nil for a dry run
	VerifyWait  time.Duration // how long the destination may need to make a sample readable
	Verifying   func()        // may be nil; called when all parts have been sent
	// ReplicaLabel distinguishes the replicas of an HA pair, if the Source returns them separately.
	ReplicaLabel string
	// IsOwn, which may be nil, reports whether the destination produces a series itself. A value that it had before the copy
	// is then an overlap instead of a difference.
	IsOwn func(series labels.Labels) bool
}

// CopyResult is the result of Copy.
type CopyResult struct {
	Tally
	Unsent      int                // samples that the destination lacked before the copy
	Interleaved int                // those of them that may overlap; see overlap.Coverage.Interleaved
	Responses   remotewrite.Result // of the destination
	Differences Differences        // that remain after the copy
}

// copier is the state of one Copy.
type copier struct {
	CopyOptions
	result   CopyResult
	lastSend time.Time
	lanes    *remotewrite.Lanes
}

// sentPart is a part that must be verified, with the results of the plan that was sent.
type sentPart struct {
	Part
	Tally
	skipped sampleSet
}

// Copy sends the samples that the destination lacks, and verifies them. After an error, the result covers the
// completed work.
func Copy(ctx context.Context, o CopyOptions) (*CopyResult, error) {
	o.ensureDefaults()
	c := &copier{CopyOptions: o}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var mu sync.Mutex
	c.lanes = remotewrite.NewLanes(ctx, 0, func(buffer *remotewrite.Buffer) {
		res, err := o.Sender.Send(ctx, buffer.Batch())
		if err != nil {
			cancel(err)
		}
		mu.Lock()
		defer mu.Unlock()
		c.result.Responses.Add(res)
	})
	var unverified []sentPart
	w := walker{Options: &o.Options, sources: []Source{o.Source}, minLength: overlap.Margin}
	w.visit = func(part Part, maxBytes int) (*window, error) {
		p, read, err := c.plan(ctx, part, maxBytes)
		if err != nil {
			return read, err
		}
		if o.Sender != nil && o.Destination != nil && len(p.missing) > 0 {
			unverified = append(unverified, sentPart{part, p.Tally, p.skipped})
		} else {
			c.result.Tally.add(p.Tally)
			c.result.Differences.add(p.conflicts)
		}
		o.Progress(0, p.Samples)
		return read, c.send(p)
	}
	if err := w.walk(ctx); err != nil {
		return &c.result, err
	}
	if o.Verifying != nil && len(unverified) > 0 {
		o.Verifying()
	}
	for _, sent := range unverified {
		if err := c.verify(ctx, sent); err != nil {
			return &c.result, fmt.Errorf("verifying the samples between %s: %w", model.Span(sent.MinT, sent.MaxT), err)
		}
	}
	return &c.result, nil
}

// plan reads a part from both servers. It also returns a window, as walker.visit does.
func (c *copier) plan(ctx context.Context, part Part, maxBytes int) (*plan, *window, error) {
	p := &plan{o: &c.CopyOptions, period: part.TimeRange}
	if c.Destination != nil {
		p.fidelity = c.Destination.Fidelity
		part.MinT -= overlap.Margin
		part.MaxT += overlap.Margin
	}
	source, err := (&Server{Source: c.Source}).load(ctx, part, maxBytes, nil)
	if err != nil {
		return nil, source, fmt.Errorf("reading this server: %w", err)
	}
	destination, err := c.loadCounterparts(ctx, part, maxBytes, source)
	if err != nil {
		return nil, destination, fmt.Errorf("reading the destination: %w", err)
	}
	for _, key := range slices.Sorted(maps.Keys(source.series)) {
		p.addSeries(key, source, destination)
	}
	return p, larger(source, destination), nil
}

// loadCounterparts reads the series of the destination that correspond to those of the source.
func (c *copier) loadCounterparts(ctx context.Context, part Part, maxBytes int, source *window) (*window, error) {
	if c.Destination == nil || len(source.series) == 0 {
		return &window{}, nil
	}
	wanted := make(map[string]bool, len(source.series))
	converts := false
	for key, s := range source.series {
		wanted[key] = true
		if merged := withoutLabel(key, c.ReplicaLabel); merged != key {
			wanted[merged] = true
		}
		if c.Destination.Fidelity == VictoriaMetrics && slices.ContainsFunc(s.samples, func(x sample) bool { return x.histogram != nil }) {
			wanted[countKey(key)] = true
			converts = true
		}
	}
	if converts {
		part = part.withCountSeries()
	}
	return c.Destination.receiving(source).load(ctx, part, maxBytes, wanted)
}

// verify reads a part until the destination has its samples or VerifyWait has passed, and adds it to the result.
func (c *copier) verify(ctx context.Context, sent sentPart) error {
	resends := 0
	for attempt := 1; ; attempt++ {
		wait := time.Until(c.lastSend.Add(c.VerifyWait))
		p, _, err := c.plan(ctx, sent.Part, math.MaxInt)
		if err != nil {
			return err
		}
		p.limitOverlap(sent)
		switch {
		case len(p.missing) > 0 && wait > 0:
			if !clock.Sleep(ctx, clock.Real{}, min(wait, clock.Backoff(500*time.Millisecond, 10*time.Second, attempt))) {
				return context.Cause(ctx)
			}
		case len(p.missing) > 0 && p.Samples != sent.Samples && resends < maxResends:
			resends++
			sent = sentPart{sent.Part, p.Tally, p.skipped}
			if err := c.send(p); err != nil {
				return err
			}
		default:
			c.result.Tally.add(p.Tally)
			c.result.Differences.add(slices.Concat(p.missing, p.conflicts))
			return nil
		}
	}
}
