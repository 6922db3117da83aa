package bucketdata

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// defaultPartSamples is the approximate number of samples that an interrupted import repeats.
	defaultPartSamples = 20_000_000
	maxPartsPerStep    = 1000
	// assumedScrapeInterval, in milliseconds, estimates the number of samples in a downsampled window.
	assumedScrapeInterval = 30_000
)

// step is a time range with all blocks that can contain the same series in it. It consists of whole hours,
// so it never divides a window of Thanos, a half hour of a summary or a bucket of package pair.
type step struct {
	number     int   // starts at 1
	minT, maxT int64 // milliseconds; maxT is exclusive
	blocks     []*block
	added      []*block // the blocks that the previous step does not have
	// chainStart is the minT of the first of the consecutive steps that share blocks. Sorting by it keeps
	// these steps together, so that each block is downloaded once.
	chainStart int64
	before     int64 // as in model.Summary
	// interleaved is set if another step can have samples of the same series in the same period.
	interleaved bool
}

// planSteps returns the steps for the inclusive range from minT to maxT.
func planSteps(blocks []*block, minT, maxT int64) []*step {
	var steps []*step
	for _, stream := range groupBy(blocks, (*block).stream) {
		steps = append(steps, sliceStream(stream, minT, maxT)...)
	}
	slices.SortStableFunc(steps, func(a, b *step) int { return cmp.Compare(a.chainStart, b.chainStart) })
	markInterleaved(steps)
	// The destination records each increase of Summary.Before, so the whole import uses one value.
	end, _ := downsampledEnd(blocks)
	for i, s := range steps {
		s.number = i + 1
		s.before = ceil(min(end, maxT+1), model.DownsampleInterval)
	}
	return steps
}

// markInterleaved finds the steps that overlap with a step of another split. Mimir's shards of one split have
// different series, but a block that is not split yet, such as one with out-of-order samples, can have any of them.
func markInterleaved(steps []*step) {
	families := map[string]map[string][]*step{} // by family, and by the number of shards
	for _, s := range steps {
		family := s.blocks[0].family()
		if families[family] == nil {
			families[family] = map[string][]*step{}
		}
		_, shards, _ := strings.Cut(s.blocks[0].shard, "_of_")
		families[family][shards] = append(families[family][shards], s)
	}
	for _, splits := range families {
		for shards, own := range splits {
			for otherShards, others := range splits {
				if otherShards != shards {
					markOverlapping(own, others)
				}
			}
		}
	}
}

func markOverlapping(steps, others []*step) {
	for _, s := range steps {
		if slices.ContainsFunc(others, func(other *step) bool { return other.minT < s.maxT && s.minT < other.maxT }) {
			s.interleaved = true
		}
	}
}

// downsampledEnd returns the latest maxT of the downsampled blocks, and false if there are none.
func downsampledEnd(blocks []*block) (end int64, found bool) {
	for _, b := range blocks {
		if b.resolution > 0 && (!found || b.maxT > end) {
			end = b.maxT
			found = true
		}
	}
	return end, found
}

// stream is equal for the blocks that must be read together. Mimir assigns series to shards by all of their
// labels, so its shards are independent unless the series have replica labels.
func (b *block) stream() string {
	if len(b.seriesReplicaLabels) > 0 {
		return b.family()
	}
	return b.family() + b.shard
}

// sliceStream starts a step wherever a block starts or ends.
func sliceStream(blocks []*block, minT, maxT int64) []*step {
	var bounds []int64
	for _, b := range blocks {
		bounds = append(bounds, floor(max(b.minT, minT), hour), ceil(min(b.maxT, maxT+1), hour))
	}
	slices.Sort(bounds)
	bounds = slices.Compact(bounds)
	var steps []*step
	previous := &step{}
	for i := 1; i < len(bounds); i++ {
		s := &step{minT: bounds[i-1], maxT: bounds[i], chainStart: bounds[i-1]}
		for _, b := range blocks {
			if b.minT >= s.maxT || b.maxT <= s.minT {
				continue
			}
			s.blocks = append(s.blocks, b)
			if slices.Contains(previous.blocks, b) {
				s.chainStart = previous.chainStart
			} else {
				s.added = append(s.added, b)
			}
		}
		if len(s.blocks) > 0 {
			steps = append(steps, s)
		}
		previous = s
	}
	return steps
}

// partsOf divides the series of a step. Sizes are bytes to read, and for the first part also bytes to download.
func (b *Bucket) partsOf(s *step) []transfer.Part {
	var samples, size float64
	var dirs []string
	for _, x := range s.blocks {
		share := float64(min(x.maxT, s.maxT)-max(x.minT, s.minT)) / (float64(x.maxT) - float64(x.minT))
		samples += share * float64(x.samples) * float64(max(1, x.resolution/assumedScrapeInterval))
		size += share * float64(x.size())
		dirs = append(dirs, x.dir)
	}
	count := int(min(samples/cmp.Or(b.options.partSamples, defaultPartSamples)+1, maxPartsPerStep))
	// Other blocks give another table, so an import that resumes after a compaction repeats the step.
	id := xxhash.Sum64String(strings.Join(dirs, "\n"))
	parts := make([]transfer.Part, count)
	for i := range parts {
		parts[i] = transfer.Part{
			Name: fmt.Sprintf("blocks %016x %d-%d %d/%d", id, s.minT, s.maxT, i+1, count),
			Size: int64(size) / int64(count),
			Read: func(ctx context.Context, emit func(*model.Batch) error, done func(int64)) error {
				return catchDiskErrors("the blocks of "+s.String(), func() error { return b.readPart(ctx, s, i, count, emit, done) })
			},
		}
		if s.interleaved {
			parts[i].Period = func(context.Context) (int64, int64) { return s.minT, s.maxT - 1 }
		}
	}
	if b.cache.localDir == "" {
		parts[0].Size += totalSize(s.added)
	}
	return parts
}

// catchDiskErrors calls read. The files of blocks are memory-mapped, so a disk error is a memory fault.
func catchDiskErrors(name string, read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch fault := recover().(type) {
		case nil:
		case interface {
			error
			Addr() uintptr
		}:
			err = fmt.Errorf("%w %s: disk read error: %w", transfer.ErrDamaged, name, fault)
		default:
			panic(fault)
		}
	}()
	return read()
}

// readPart emits the series of one of the count parts of a step.
func (b *Bucket) readPart(ctx context.Context, s *step, part, count int, emit func(*model.Batch) error, done func(int64)) error {
	if err := b.load(ctx, s, done); err != nil {
		return err
	}
	// A corrupt index affects every part, so that a resumed import does not skip any.
	r := seriesReader{step: s, options: &b.options, counts: &b.counts, corruption: b.table.corruption, emit: emit, done: done}
	total := len(b.table.series)
	for _, first := range b.table.series[total*part/count : total*(part+1)/count] {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := r.read(b.table, first); err != nil {
			return err
		}
	}
	return r.corruption.err(s.String())
}

// load makes b.table the table of a step.
func (b *Bucket) load(ctx context.Context, s *step, done func(int64)) (err error) {
	if b.table != nil && b.table.step == s {
		return nil
	}
	b.table = nil
	if b.options.OnStep != nil {
		b.options.OnStep(fmt.Sprintf("step %d of %d: %s (%s, %s)", s.number, len(b.steps), s,
			english.Plural(len(s.blocks), "block", ""), humanize.IBytes(uint64(totalSize(s.blocks)))))
	}
	b.table, err = b.loadTable(ctx, s, done)
	return err
}

func (b *Bucket) loadTable(ctx context.Context, s *step, done func(int64)) (*table, error) {
	blocks, err := b.cache.load(ctx, s.blocks, done)
	if err != nil {
		return nil, err
	}
	return newTable(ctx, s, blocks, &b.options)
}

func (s *step) String() string {
	return fmt.Sprintf("%s from %s to %s", s.blocks[0].sourceName(), formatTime(s.minT), formatTime(s.maxT))
}

// corruption counts the unreadable sections of a part.
type corruption struct {
	sections int
	first    error
}

func (c *corruption) add(b *block, err error) {
	c.sections++
	if c.first == nil {
		c.first = fmt.Errorf("block %s: %w", b.dir, err)
	}
}

func (c *corruption) err(name string) error {
	if c.sections == 0 {
		return nil
	}
	return fmt.Errorf("%w all of %s (corrupt sections skipped: %d); first error: %w", transfer.ErrDamaged, name, c.sections, c.first)
}
