package bucketdata

import (
	"context"
	"errors"
	"fmt"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Options select the data to read and the labels that it gets.
type Options struct {
	// Match selects series by their labels, including external, replica and tenant labels. Nil selects all.
	Match []*labels.Matcher
	// MinT and MaxT are the inclusive time range in milliseconds. They must be within half the range of int64.
	MinT, MaxT int64
	// Labels are added to the series that lack them.
	Labels labels.Labels
	// OmitExternalLabels prevents adding the labels of meta.json. Open fails if that would merge series.
	OmitExternalLabels bool
	// ReplicaLabels are removed from blocks and series, and the series that then have equal labels are
	// deduplicated. Nil selects the conventional names, and an empty slice selects none.
	ReplicaLabels []string
	// Tenants selects tenants. Empty selects all.
	Tenants []string
	// TenantLabel is the label that stores the tenant. It is required if several tenants are selected.
	TenantLabel string
	// OnStep, if set, receives a description of each step before its blocks are downloaded.
	OnStep func(description string)

	partSamples float64 // for tests; zero selects defaultPartSamples
}

// Bucket is a planned import.
type Bucket struct {
	options Options
	plan    plan
	steps   []*step
	cache   cache
	table   *table // of the step that was read last, or nil
	counts  counts
}

// counts are the cases that Notes reports. A series is counted once per step.
type counts struct {
	merged     int // external labels have made different series equal
	histograms int // series with downsampled native histograms
	inexact    int // half hours of counters whose increase was not reproduced
	infinite   int // half hours whose estimates are stored as raw samples

	inexactExample, infiniteExample string // the first series of each case
}

// recordExample makes a series the example of the cases that have first occurred in it.
func (c *counts) recordExample(key []byte) {
	if c.inexact > 0 && c.inexactExample == "" {
		c.inexactExample = model.KeyLabels(key).String()
	}
	if c.infinite > 0 && c.infiniteExample == "" {
		c.infiniteExample = model.KeyLabels(key).String()
	}
}

// Open plans the import of the blocks in a store. They are downloaded to os.TempDir as parts are read.
// The caller must close the Bucket.
func Open(ctx context.Context, store objstore.Store, o Options) (*Bucket, error) {
	l := newListing()
	err := store.List(ctx, "", func(object objstore.Info) error {
		l.add(object)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return open(ctx, l, cache{store: store}, o)
}

// OpenDir is like Open for a directory, whose blocks are read in place.
func OpenDir(ctx context.Context, dir string, o Options) (*Bucket, error) {
	l := newListing()
	if err := l.addDirectory(dir, "."); err != nil {
		return nil, err
	}
	return open(ctx, l, cache{store: objstore.NewDir(vfs.OS{}, dir), localDir: dir}, o)
}

func open(ctx context.Context, l *listing, c cache, o Options) (*Bucket, error) {
	b := &Bucket{options: o, cache: c}
	blocks, err := l.blocks(o.Tenants, &b.plan)
	if err != nil {
		return nil, err
	}
	if err := readMetas(ctx, c.store, blocks); err != nil {
		return nil, err
	}
	if err := b.plan.selectBlocks(blocks, &b.options); err != nil {
		return nil, err
	}
	b.steps = planSteps(b.plan.blocks, o.MinT, o.MaxT)
	return b, nil
}

// Faults returns an error for the required blocks that cannot be read at all, or nil. It wraps transfer.ErrDamaged.
func (b *Bucket) Faults() error { return errors.Join(b.plan.faults...) }

// Parts returns the data to import, approximately in time order.
func (b *Bucket) Parts() []transfer.Part {
	var parts []transfer.Part
	for _, s := range b.steps {
		parts = append(parts, b.partsOf(s)...)
	}
	return parts
}

// Notes describes the blocks in subdirectories, and the limitations of the data that has been read.
func (b *Bucket) Notes() []string {
	var notes []string
	if len(b.plan.nested) > 0 {
		notes = append(notes, b.plan.describeNested())
	}
	if n := b.counts.merged; n > 0 {
		notes = append(notes, fmt.Sprintf("in %s, series differed only in a label that an external label overrides, "+
			"and were deduplicated as Thanos does", english.Plural(n, "case", "")))
	}
	if b.counts.histograms > 0 {
		notes = append(notes, "downsampled native histograms have a resolution of 5 minutes or of an hour; "+
			"query them with ranges of at least twice that length; after a counter reset, their increase is an estimate, "+
			"which can be far too high in 1h blocks, because Thanos has not stored the exact one")
	}
	if n := b.counts.inexact; n > 0 {
		notes = append(notes, fmt.Sprintf("in %s of series that are named like counters, such as %.300s, the resets could not be reproduced, "+
			"so rate and increase can be far from the results of Thanos", english.Plural(n, "downsampled half hour", ""), b.counts.inexactExample))
	}
	if n := b.counts.infinite; n > 0 {
		notes = append(notes, fmt.Sprintf("in %s with infinite or extremely large values, such as in %.300s, "+
			"estimates are stored as raw samples, so queries do not annotate them", english.Plural(n, "downsampled half hour", ""), b.counts.infiniteExample))
	}
	return notes
}

// Close closes the open blocks and removes the downloaded files. It may be called more than once.
func (b *Bucket) Close() error {
	b.table = nil
	return b.cache.retain(nil)
}
