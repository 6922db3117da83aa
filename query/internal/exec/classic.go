package exec

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// distribution is histogram_quantile and histogram_fraction. It processes native histograms as they
// arrive. It holds the buckets of a classic histogram until no more can follow: in sorted input until a
// label before le changes, and otherwise until the end.
type distribution struct {
	ev      *evaluation
	e       *parser.Call
	g       grid
	from    node
	sorted  bool
	scalars scalarArgs

	started, finished bool
	native, classic   bool // the input has had such series

	withoutBound grouping
	held         heldBuckets
	prefix, buf  []byte // prefix has the labels before le of the latest bucket

	out                   []series
	outMemory             budget.Meter
	inputNotes, badBounds annotations.Annotations
	notes                 []annotations.Annotations // by step
}

// heldBuckets are the classic histograms that may still be incomplete.
type heldBuckets struct {
	histograms    *groups
	buckets       [][]bucket // by histogram
	samples, gaps int64      // see evaluation.held
	memory        budget.Meter
}

type bucket struct {
	upper float64
	from  int
	vals  []float64
}

// bucketBytes is the memory of a bucket in a growing slice, without its values.
const bucketBytes = 64

func (ev *evaluation) distribution(e *parser.Call, args []node, g grid) node {
	last := len(args) - 1
	d := &distribution{ev: ev, e: e, g: g, from: args[last], sorted: args[last].traits().sorted, scalars: scalarArgs{nodes: args[:last]},
		withoutBound: groupingOf([]string{labels.BucketLabel}, true), outMemory: budget.Meter{Read: ev.read}}
	d.resetHeld()
	return ev.nameless(d)
}

func (d *distribution) traits() traits { return d.from.traits().unsorted() }

// input returns the expression of the histograms.
func (d *distribution) input() parser.Expr { return d.e.Args[len(d.e.Args)-1] }

func (d *distribution) next(ctx context.Context) ([]series, error) {
	if !d.started {
		d.started = true
		if err := d.start(ctx); err != nil {
			return nil, err
		}
	}
	d.out = nil
	d.outMemory.ReleaseTo(0)
	for len(d.out) == 0 && !d.finished {
		var batch []series
		notes, err := d.ev.collectNotes(func() (err error) {
			batch, err = d.from.next(ctx)
			return err
		})
		d.inputNotes.Merge(notes)
		if err := cmp.Or(err, done(ctx)); err != nil {
			return nil, err
		}
		for i := range batch {
			d.native = d.native || batch[i].hists != nil
			d.classic = d.classic || batch[i].hists == nil
		}
		switch {
		case len(batch) == 0:
			err = d.finish(ctx)
		case d.native && d.classic:
			err = histogramFallback(d.input(), mixedOperands)
		case d.native:
			return batch, d.ev.applyToHistograms(ctx, d.e, d.scalars.vals, batch)
		default:
			err = d.addBuckets(ctx, batch)
		}
		if err != nil {
			return nil, err
		}
	}
	return d.out, nil
}

func (d *distribution) start(ctx context.Context) error {
	if err := d.scalars.evaluate(ctx, d.g); err != nil || d.e.Func.Name != "histogram_quantile" {
		return err
	}
	d.notes = make([]annotations.Annotations, d.g.n)
	for step, q := range d.scalars.vals[0] {
		if _, is := outOfRange(q); !is {
			continue
		}
		if err := d.ev.addNote(&d.notes[step], annotations.NewInvalidQuantileWarning(q, d.e.Args[0].PositionRange())); err != nil {
			return err
		}
	}
	return nil
}

func (d *distribution) finish(ctx context.Context) error {
	d.finished = true
	if err := d.flush(ctx); err != nil {
		return err
	}
	merged := stepNotes{all: d.inputNotes.Merge(d.badBounds)}
	for _, notes := range d.notes {
		merged.add(notes) // they are charged already
	}
	d.ev.notes.Merge(merged.all)
	return nil
}

func (d *distribution) addBuckets(ctx context.Context, batch []series) error {
	for i := range batch {
		if err := d.addBucket(ctx, &batch[i]); err != nil {
			return err
		}
	}
	return nil
}

func (d *distribution) addBucket(ctx context.Context, s *series) error {
	le := s.labelValue(labels.BucketLabel)
	upper, err := strconv.ParseFloat(string(le), 64)
	if err != nil || math.IsNaN(upper) {
		return d.ev.addNote(&d.badBounds, annotations.NewBadBucketLabelWarning("", string(le), d.input().PositionRange()))
	}
	if d.sorted && d.startsPrefix(s) {
		if err := d.flush(ctx); err != nil {
			return err
		}
	}
	h, size := &d.held, bucketBytes+valueBytes*len(s.vals)
	k, isNew := h.histograms.of(s)
	if isNew {
		h.buckets = append(h.buckets, nil)
		size += h.histograms.newBytes()
	}
	samples, gaps := d.ev.held, d.ev.gaps
	if err := cmp.Or(h.memory.Add(size), d.ev.holdSparse(s.size())); err != nil {
		return err
	}
	h.samples += d.ev.held - samples
	h.gaps += d.ev.gaps - gaps
	h.buckets[k] = append(h.buckets[k], bucket{upper, s.from, slices.Clone(s.vals)})
	return nil
}

// startsPrefix reports whether s differs from the previous bucket in a label that sorts before le.
func (d *distribution) startsPrefix(s *series) bool {
	d.buf = d.buf[:0]
	for cursor := s.cursor(); ; {
		label := cursor.Next()
		if label == "" || !sortsBefore(nameOf(label), labels.BucketLabel) {
			break
		}
		if !s.drops(nameOf(label)) {
			d.buf = append(d.buf, label...)
		}
	}

	if bytes.Equal(d.buf, d.prefix) {
		return false
	}
	d.prefix = append(d.prefix[:0], d.buf...)
	return true
}

// flush moves the results for all held histograms to d.out.
func (d *distribution) flush(ctx context.Context) error {
	h := &d.held
	for k, buckets := range h.buckets {
		s := h.histograms.list[k]
		if err := cmp.Or(done(ctx), d.compute(&s, buckets)); err != nil {
			return err
		}
		h.buckets[k] = nil
		h.memory.ReleaseTo(h.memory.Bytes() - int64(bucketBytes*len(buckets)+valueBytes*len(buckets[0].vals)))
		if err := d.outMemory.Add(s.bytes()); err != nil {
			return err
		}
		d.out = append(d.out, s)
	}
	d.ev.held -= h.samples
	d.ev.gaps -= h.gaps
	h.memory.ReleaseTo(0)
	h.histograms.discard()
	d.resetHeld()
	return nil
}

func (d *distribution) resetHeld() {
	d.held = heldBuckets{histograms: d.ev.newGroups(d.withoutBound), memory: budget.Meter{Read: d.ev.read}}
}

// compute sets the values of s to the results for its buckets.
func (d *distribution) compute(s *series, buckets []bucket) error {
	from, to := d.g.n, 0
	for _, b := range buckets {
		from, to = min(from, b.from), max(to, b.from+len(b.vals))
	}
	s.cover(from, to, d.g.n)
	counts, args := make(promql.Buckets, 0, len(buckets)), d.scalars.vals
	for step := from; step < to; step++ {
		counts = counts[:0]
		for _, b := range buckets {
			if i := step - b.from; uint(i) < uint(len(b.vals)) && !isAbsent(b.vals[i]) {
				counts = append(counts, promql.Bucket{UpperBound: b.upper, Count: b.vals[i]})
			}
		}
		if len(counts) == 0 {
			continue
		}
		if d.e.Func.Name == "histogram_fraction" {
			s.vals[step-from] = promql.BucketFraction(args[0][step], args[1][step], counts)
			continue
		}
		q, forced, _, low, high, diff := promql.BucketQuantile(args[0][step], counts)
		s.vals[step-from] = q
		if !forced {
			continue
		}
		note := annotations.NewHistogramQuantileForcedMonotonicityInfo("", d.input().PositionRange(), d.g.at(step), low, high, diff)
		if err := d.ev.addNote(&d.notes[step], note); err != nil {
			return err
		}
	}
	return nil
}
