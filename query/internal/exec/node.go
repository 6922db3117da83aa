package exec

import (
	"cmp"
	"context"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// node returns the series of a subexpression. It is not safe for concurrent use.
type node interface {
	// next returns the next batch of series, or none at the end. Each has a value at the first and at
	// the last step of its span. The caller may change the series and their values, which are valid
	// until the next call.
	next(ctx context.Context) ([]series, error)
	traits() traits
}

// traits describe the series that a node can return.
type traits struct {
	// alike is set if two series can differ only in the metric name.
	alike bool
	// repeats is set if several series can have the same labels. No two of them have a value at the same
	// step. Most operations need not merge them, so only the root and subqueries do.
	repeats bool
	// sorted is set if the series are in the order of their labels, with or without the metric name.
	sorted bool
}

// unsorted returns the traits of a node that changes only the order of the series.
func (t traits) unsorted() traits {
	t.sorted = false
	return t
}

// each pulls all series of a node.
func each(ctx context.Context, n node, fn func(*series) error) error {
	return eachBatch(ctx, n, func(batch []series) error {
		for i := range batch {
			if err := fn(&batch[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// eachBatch pulls all batches of a node.
func eachBatch(ctx context.Context, n node, fn func([]series) error) error {
	for {
		if err := done(ctx); err != nil {
			return err
		}
		batch, err := n.next(ctx)
		if err != nil || len(batch) == 0 {
			return err
		}
		if err := fn(batch); err != nil {
			return err
		}
	}
}

// gather returns copies of all series of a node.
func (ev *evaluation) gather(ctx context.Context, n node) (all []series, err error) {
	err = each(ctx, n, func(s *series) error {
		if err := ev.retain(s); err != nil {
			return err
		}
		all = ev.pools.series.append(all, s.clone())
		return nil
	})
	return all, err
}

// list is a node that computes all its series when the first is requested. It releases them batch by batch,
// so that a consumer that retains copies does not double their memory. It owns the slice that compute returns.
type list struct {
	ev      *evaluation
	is      traits
	compute func(ctx context.Context) ([]series, error) // nil once it has been called

	all              []series // as compute has returned them
	last, rest       []series // the latest batch, and the series after it
	bytes, lastBytes int      // charged for both, and for the latest batch
}

func (ev *evaluation) list(is traits, compute func(ctx context.Context) ([]series, error)) node {
	return &list{ev: ev, is: is, compute: compute}
}

func (l *list) traits() traits { return l.is }

func (l *list) next(ctx context.Context) ([]series, error) {
	if l.compute != nil {
		if err := l.fill(ctx); err != nil {
			return nil, err
		}
	}
	if len(l.rest) == 0 {
		l.ev.release(int64(l.bytes))
		l.ev.pools.series.put(l.all)
		*l = list{ev: l.ev, is: l.is}
		return nil, nil
	}
	clear(l.last)
	l.ev.release(int64(l.lastBytes))
	l.bytes -= l.lastBytes
	l.lastBytes = 0
	n := 0
	for ; n < len(l.rest) && l.lastBytes < batchBytes; n++ {
		l.lastBytes += l.rest[n].bytes()
	}
	l.last, l.rest = l.rest[:n:n], l.rest[n:]
	return l.last, nil
}

// fill computes the series and charges for them.
func (l *list) fill(ctx context.Context) error {
	held, gaps, charged := l.ev.held, l.ev.gaps, int(l.ev.memory.Bytes())
	all, err := l.compute(ctx)
	l.compute, l.ev.held, l.ev.gaps = nil, held, gaps // the consumer counts the series that it retains
	if err != nil {
		return err
	}
	for i := range all {
		l.bytes += all[i].bytes()
	}
	l.all = all
	l.rest = withValues(all)
	clear(all[len(l.rest):])
	return footprint.Resize(&l.ev.memory, charged+l.bytes)
}

// withValues trims the spans of the series, and removes those without a value.
func withValues(all []series) []series {
	n := 0
	for i := range all {
		if all[i].trim(); len(all[i].vals) == 0 {
			continue
		}
		if n != i {
			all[n] = all[i]
		}
		n++
	}
	return all[:n]
}

// mapped changes the series of another node individually.
type mapped struct {
	from node
	fn   func(*series) error
	// prepare and finish, if set, are called before the first series and after the last.
	prepare func(ctx context.Context) error
	finish  func()
	is      *traits       // nil: those of from
	batch   *budget.Meter // if set, what fn has allocated for the current batch

	last, rest []series // the parts of the latest batch of from that have and have not been changed
}

func (m *mapped) traits() traits {
	if m.is != nil {
		return *m.is
	}
	return m.from.traits()
}

func (m *mapped) next(ctx context.Context) ([]series, error) {
	if m.prepare != nil {
		if err := m.prepare(ctx); err != nil {
			return nil, err
		}
		m.prepare = nil
	}
	for {
		if m.batch != nil {
			clear(m.last)
			m.batch.ReleaseTo(0)
		}
		if len(m.rest) == 0 {
			var err error
			if m.rest, err = m.from.next(ctx); err != nil {
				return nil, err
			}
		}
		if len(m.rest) == 0 {
			m.last = nil
			if m.finish != nil {
				m.finish()
				m.finish = nil
			}
			return nil, nil
		}
		n := 0
		for ; n < len(m.rest) && (m.batch == nil || m.batch.Bytes() < batchBytes); n++ {
			if err := m.fn(&m.rest[n]); err != nil {
				return nil, firstFailure(ctx, err, m.from)
			}
		}
		m.last, m.rest = m.rest[:n], m.rest[n:]
		if batch := withValues(m.last); len(batch) > 0 {
			return batch, nil
		}
	}
}

// nameless drops the metric name from the series of a node.
func (ev *evaluation) nameless(n node) node {
	is := n.traits()
	alike := is.alike
	types := ev.newProjection(grouping{names: reserved[1:]})
	untyped := model.Fingerprint(nil)
	dropping := &mapped{from: n, is: &is, fn: func(s *series) error {
		if !alike && !ev.typed && types.of(s) != untyped {
			return typedSeries
		}
		s.dropName()
		return nil
	}}
	if !alike {
		return dropping
	}
	return ev.distinct(dropping, false)
}

// distinct verifies that no two series of a node have the same labels and a value at the same step.
func (ev *evaluation) distinct(n node, alike bool) node {
	seen, all := ev.newLabelSteps(), ev.newProjection(allLabels())
	return &mapped{from: n, is: &traits{alike: alike, repeats: true}, finish: seen.release, fn: func(s *series) error {
		if seen.add(all.of(s), s.from, s.vals, s.vals) != noStep {
			return errSameLabels
		}
		return ev.charge(stepSetBytes(len(s.vals)))
	}}
}

// merged returns a node with one series per label set.
func (ev *evaluation) merged(n node, g grid) node {
	if !n.traits().repeats || g.n == 1 {
		return n
	}
	return ev.list(traits{alike: n.traits().alike}, func(ctx context.Context) ([]series, error) {
		all, err := ev.gather(ctx, n)
		if err != nil {
			return nil, err
		}
		return ev.merge(all, g)
	})
}

// merge combines the series that have the same labels, which must own their values.
func (ev *evaluation) merge(all []series, g grid) ([]series, error) {
	groups, out := ev.newGroups(allLabels()), all[:0]
	defer groups.discard()
	for i := range all {
		k, isNew := groups.of(&all[i])
		if isNew {
			if err := ev.charge(groups.newBytes()); err != nil {
				return nil, err
			}
			out = append(out, all[i])
			continue
		}
		s, into := &all[i], &out[k]
		if (s.hists == nil) != (into.hists == nil) {
			return nil, unsupported(mixedSeries)
		}
		grown, size := into.cover(s.from, s.to(), g.n), valueBytes
		if s.hists != nil {
			size += histogramBytes
		}
		if err := cmp.Or(ev.charge(grown*size), ev.holdSparse(0, grown-len(s.vals))); err != nil {
			return nil, err
		}
		vals := into.vals[s.from-into.from:]
		for j, v := range s.vals {
			switch {
			case isAbsent(v):
			case !isAbsent(vals[j]):
				return nil, errSameLabels
			default:
				if vals[j] = v; s.hists != nil {
					*into.histogramAt(s.from + j) = *s.histogramAt(s.from + j)
				}
			}
		}
	}
	return out, nil
}
