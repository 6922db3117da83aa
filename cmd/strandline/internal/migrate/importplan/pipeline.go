package importplan

import (
	"context"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model"
)

// Options configure a Pipeline.
type Options struct {
	// Destination is nil if it cannot or need not be read. Nothing is compared with it then.
	Destination *Destination
	// Rules must be validated.
	Rules  []*relabel.Config
	Bounds BoundFormat
	// SkipOverlap omits samples that overlap with the destination's own, and rejects merges of overlapping source series.
	SkipOverlap bool
	// CountOverlap counts overlapping samples even if they are not omitted.
	CountOverlap bool
	// Observe, if set, receives each relabeled series before it is emitted. It must not retain its arguments.
	Observe func(key []byte, floatTimes []int64)
}

// Pipeline implements transfer.Filter.
type Pipeline struct {
	o         Options
	bounds    *boundConverter
	metadata  *metadataRenamer
	merges    mergeCheck
	conflicts *conflictCheck // nil without a destination
	overlap   *overlapFilter // nil if overlaps are neither omitted nor counted
	dropped   int            // samples that the rules dropped

	hasVMAlertState bool // an imported series is the state of an alert of vmalert

	series []model.BatchSeries // reused by Add
	times  []int64             // likewise
}

// New returns a Pipeline.
func New(o Options) *Pipeline {
	p := &Pipeline{o: o, bounds: newBoundConverter(o.Bounds, o.Destination), metadata: newMetadataRenamer()}
	if o.Destination == nil {
		return p
	}
	p.conflicts = &conflictCheck{destination: o.Destination}
	if o.SkipOverlap || o.CountOverlap {
		p.overlap = &overlapFilter{destination: o.Destination, skip: o.SkipOverlap, period: noTime()}
	}
	return p
}

// Add implements transfer.Filter. The columns of an emitted batch can contain samples that belong to none of its series.
func (p *Pipeline) Add(ctx context.Context, b *model.Batch, emit func(*model.Batch) error) error {
	p.series = p.series[:0]
	for _, x := range b.Series {
		key, keep, err := p.keyOf(ctx, b, &x)
		if err != nil {
			return err
		}
		if !keep {
			p.times = AppendTimes(p.times[:0], b, &x)
			p.dropped += len(p.times)
			continue
		}
		x.Key = key
		p.series = append(p.series, x)
		p.hasVMAlertState = p.hasVMAlertState || isVMAlertState(key)
		if p.o.Observe != nil {
			p.o.Observe(key, b.T[x.From:x.To])
		}
		if p.conflicts != nil {
			p.conflicts.add(b, &x)
		}
	}
	out := *b
	out.Series = p.series
	if len(p.o.Rules) > 0 {
		out.Metadata = p.metadata.complete(b.Metadata)
	}
	if p.overlap == nil {
		return emit(&out)
	}
	return p.overlap.add(ctx, &out, emit)
}

// keyOf returns the key under which a series is imported. keep is false if the rules drop it.
func (p *Pipeline) keyOf(ctx context.Context, b *model.Batch, x *model.BatchSeries) (key []byte, keep bool, err error) {
	source, valid := canonical(x.Key)
	if !valid { // The server rejects it and reports why.
		return x.Key, true, nil
	}
	key = source
	bound, hasBound := boundOf(key)
	if hasBound {
		if key, err = p.bounds.convert(ctx, key, bound); err != nil {
			return nil, false, err
		}
	}
	key = relabelKey(key, p.o.Rules)
	if len(key) == 0 {
		return nil, false, nil
	}
	p.metadata.addSeries(source, key)
	if p.o.SkipOverlap && (hasBound || len(p.o.Rules) > 0) {
		err = p.merges.add(source, key, valueSpan(b, x))
	}
	return key, true, err
}

// canonical returns the canonical form of a key, or false if its labels are invalid.
func canonical(key []byte) ([]byte, bool) {
	if model.CheckKey(key) == nil {
		return key, true
	}
	key, err := model.CanonicalKey(nil, key)
	return key, err == nil
}

// Flush implements transfer.Filter.
func (p *Pipeline) Flush(ctx context.Context, emit func(*model.Batch) error) error {
	if p.overlap == nil {
		return nil
	}
	return p.overlap.flush(ctx, emit)
}

// Omitted returns the number of samples that were dropped by the rules or skipped as overlapping.
func (p *Pipeline) Omitted() int {
	if p.overlap != nil && p.overlap.skip {
		return p.dropped + p.overlap.samples
	}
	return p.dropped
}
