package samplediff

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// maxResends limits how often a window is sent again because the source has received late samples.
const maxResends = 2

// CopyOptions configure Copy.
type CopyOptions struct {
	Options
	Source Source
	// Destination is nil if it cannot be read. All samples are then sent, and none is verified.
	Destination *Server
	Sender      Sender        // nil for a dry run
	VerifyWait  time.Duration // how long the destination may need to make a sample readable
	Verifying   func()        // may be nil; called when all windows have been sent
	Journal     *Journal      // may be nil; requires Destination and Sender
}

// CopyResult is the result of Copy.
type CopyResult struct {
	Tally
	Unsent         int                // samples that the destination lacked before the copy
	Responses      remotewrite.Result // of the destination
	Differences    Differences        // that remain after the copy
	AlteredEarlier int                // samples in Differences that an earlier run has sent
}

// copier is the state of one Copy.
type copier struct {
	CopyOptions
	result   CopyResult
	lastSend time.Time
	failed   []sentWindow // that stay in the journal
}

// Copy sends the samples that the destination lacks, oldest first, and verifies them. After an error, the result
// covers the completed work.
func Copy(ctx context.Context, o CopyOptions) (*CopyResult, error) {
	o.ensureDefaults()
	c := &copier{CopyOptions: o}
	if err := c.verifyEarlier(ctx); err != nil {
		return &c.result, err
	}
	var unverified []sentWindow
	err := walk(o.Ranges, o.WindowBytes, func(r model.TimeRange, maxBytes int) (int, error) {
		p, err := c.plan(ctx, r, maxBytes)
		if err != nil {
			return 0, err
		}
		if o.Sender != nil && o.Destination != nil && len(p.findings) > 0 {
			w := sentWindow{r, p.Samples, p.Overlapping}
			unverified = append(unverified, w)
			if err := o.Journal.add(w); err != nil {
				return 0, err
			}
		} else {
			c.result.Tally.add(p.Tally)
		}
		if err := c.send(ctx, p); err != nil {
			return 0, err
		}
		o.Progress(r.MaxT-r.MinT+1, p.Samples)
		return p.bytes, nil
	})
	if err != nil {
		return &c.result, err
	}
	if o.Verifying != nil && len(unverified) > 0 {
		o.Verifying()
	}
	for _, w := range unverified {
		if err := c.verify(ctx, w); err != nil {
			return &c.result, fmt.Errorf("verifying the samples between %s: %w", model.Span(w.MinT, w.MaxT), err)
		}
	}
	c.result.Overlapping = max(0, c.result.Overlapping-c.result.AlteredEarlier)
	return &c.result, o.Journal.replace(c.failed)
}

// verifyEarlier reports the samples that the destination has altered in earlier runs. This run sends the missing ones again.
func (c *copier) verifyEarlier(ctx context.Context) error {
	if c.Journal == nil {
		return nil
	}
	var reported []model.TimeRange
	for _, w := range c.Journal.earlier {
		overlaps := func(r model.TimeRange) bool { return r.MinT <= w.MaxT && w.MinT <= r.MaxT }
		if !slices.ContainsFunc(c.Ranges, overlaps) {
			c.failed = append(c.failed, w)
			continue
		}
		p, err := c.plan(ctx, w.TimeRange, math.MaxInt)
		if err != nil {
			return fmt.Errorf("verifying the samples between %s: %w", model.Span(w.MinT, w.MaxT), err)
		}
		if !w.wasAltered(p.Tally) {
			continue
		}
		c.failed = append(c.failed, w)
		if !slices.ContainsFunc(reported, overlaps) { // several runs can have sent the same period
			reported = append(reported, w.TimeRange)
			c.result.Differences.add(p.overlaps)
			c.result.AlteredEarlier += p.Overlapping
		}
	}
	return nil
}

// plan reads a window from both servers.
func (c *copier) plan(ctx context.Context, r model.TimeRange, maxBytes int) (*plan, error) {
	source, err := (&Server{Source: c.Source}).load(ctx, r, maxBytes, nil)
	if err != nil {
		return nil, fmt.Errorf("reading this server: %w", err)
	}
	if c.Destination == nil || len(source.series) == 0 {
		return newPlan(source, &window{}, Exact, 0), nil
	}
	wanted := map[string]bool{}
	for key, s := range source.series {
		wanted[key] = true
		if slices.ContainsFunc(s.samples, func(x sample) bool { return x.histogram != nil }) {
			wanted[countKey(key)] = true
		}
	}
	destination, err := c.Destination.load(ctx, r, maxBytes, wanted)
	if err != nil {
		return nil, fmt.Errorf("reading the destination: %w", err)
	}
	return newPlan(source, destination, c.Destination.Fidelity, c.Tolerance), nil
}

func (c *copier) send(ctx context.Context, p *plan) error {
	for _, u := range p.unsent {
		c.result.Unsent += len(u.samples)
	}
	if c.Sender == nil || len(p.unsent) == 0 {
		return nil
	}
	err := send(ctx, c.Sender, p.unsent, &c.result.Responses)
	c.lastSend = time.Now()
	return err
}

// verify reads a window until the destination has its samples or VerifyWait has passed, and adds it to the result.
func (c *copier) verify(ctx context.Context, w sentWindow) error {
	resends := 0
	sourceSamples := w.samples // when the window was last sent
	for attempt := 1; ; attempt++ {
		wait := time.Until(c.lastSend.Add(c.VerifyWait))
		p, err := c.plan(ctx, w.TimeRange, math.MaxInt)
		if err != nil {
			return err
		}
		if w.wasAltered(p.Tally) {
			p.findings = append(p.findings, p.overlaps...)
			p.Overlapping = 0
		}
		switch {
		case len(p.findings) > 0 && wait > 0:
			if !clock.Sleep(ctx, clock.Real{}, min(wait, clock.Backoff(500*time.Millisecond, 10*time.Second, attempt))) {
				return context.Cause(ctx)
			}
		case len(p.findings) > 0 && p.Samples != sourceSamples && resends < maxResends:
			resends++
			sourceSamples = p.Samples
			if err := c.send(ctx, p); err != nil {
				return err
			}
		default:
			c.result.Tally.add(p.Tally)
			c.result.Differences.add(p.findings)
			if len(p.findings) > 0 {
				c.failed = append(c.failed, w)
			}
			return nil
		}
	}
}
