package exec

import (
	"context"

	"github.com/strandline-db/strandline/shard/model"
)

// node gives the series of a part of an expression. For one goroutine.
type node interface {
	// next returns some more series, in order, each with a value at one step at least; none
	// at the end. They, and their values, may be changed, and are the caller's until the
	// next call.
	next(ctx context.Context) ([]series, error)
	// alike reports whether two of the series may differ in nothing but the metric's name.
	alike() bool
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

// eachBatch pulls all series of a node, as many at a time as it gives.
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

// gather returns all series of a node, to be kept.
func (ev *evaluation) gather(ctx context.Context, n node) (all []series, err error) {
	err = each(ctx, n, func(s *series) error {
		if err := ev.hold(s.size()); err != nil {
			return err
		}
		all = append(all, s.clone())
		return nil
	})
	return all, err
}

// list is a node whose series are made when the first is wanted.
type list struct {
	make     func(ctx context.Context) ([]series, error)
	mayAlike bool
	made     bool
}

func (l *list) alike() bool { return l.mayAlike }

func (l *list) next(ctx context.Context) ([]series, error) {
	if l.made {
		return nil, nil
	}
	l.made = true
	all, err := l.make(ctx)
	return withValues(all), err
}

// withValues leaves out the series that have none.
func withValues(all []series) []series {
	out := all[:0]
	for i := range all {
		if !all[i].empty() {
			out = append(out, all[i])
		}
	}
	return out
}

// mapped changes the series of another node one by one.
type mapped struct {
	from node
	fn   func(*series) error
	// prepare, if set, is called before the first series.
	prepare func(ctx context.Context) error
}

func (m *mapped) alike() bool { return m.from.alike() }

func (m *mapped) next(ctx context.Context) ([]series, error) {
	if m.prepare != nil {
		if err := m.prepare(ctx); err != nil {
			return nil, err
		}
		m.prepare = nil
	}
	for {
		batch, err := m.from.next(ctx)
		if err != nil || len(batch) == 0 {
			return nil, err
		}
		for i := range batch {
			if err := m.fn(&batch[i]); err != nil {
				return nil, err
			}
		}
		if batch = withValues(batch); len(batch) > 0 {
			return batch, nil
		}
	}
}

// nameless drops the metric's name from the series of a node. Series that are the same then
// become one if they have no step in common, and are an error otherwise.
func (ev *evaluation) nameless(n node) node {
	dropping := &mapped{from: n, fn: func(s *series) error {
		if typed(s) {
			return unsupported("__type__ or __unit__ labels")
		}
		s.dropName()
		return nil
	}}
	if !n.alike() {
		return dropping
	}
	return ev.distinct(dropping, false)
}

// typed reports whether a series has the labels that go with the metric's name.
func typed(s *series) bool {
	if s.nameless {
		return false
	}
	if key := keyOf(s.src); key != nil && !s.set {
		for len(key) > 0 {
			name, _, rest, ok := model.NextKeyLabel(key)
			if !ok || string(name) > "__unit__" { // they are in order
				return false
			}
			if string(name) == "__type__" || string(name) == "__unit__" {
				return true
			}
			key = rest
		}
		return false
	}
	ls := s.labels()
	return ls.Has("__type__") || ls.Has("__unit__")
}

// distinct joins series of a node that have the same labels; mayAlike is what alike is to tell.
func (ev *evaluation) distinct(n node, mayAlike bool) node {
	return &list{mayAlike: mayAlike, make: func(ctx context.Context) ([]series, error) {
		all, err := ev.gather(ctx, n)
		if err != nil {
			return nil, err
		}
		return join(all)
	}}
}

// join makes one series of those that have the same labels. Prometheus' engine words the
// error if two have a value at one step.
func join(all []series) ([]series, error) {
	at := make(map[string]int, len(all))
	out := all[:0]
	var buf []byte
	for i := range all {
		s := all[i]
		buf = s.labels().Bytes(buf)
		k, seen := at[string(buf)]
		if !seen {
			at[string(buf)] = len(out)
			out = append(out, s)
			continue
		}
		if (s.hists == nil) != (out[k].hists == nil) {
			return nil, unsupported(mixedSeries)
		}
		into := out[k].vals
		for j, v := range s.vals {
			switch {
			case isAbsent(v):
			case isAbsent(into[j]):
				if into[j] = v; s.hists != nil {
					out[k].hists.at[j] = s.hists.at[j]
				}
			default:
				return nil, unsupported("multiple series with the same label set")
			}
		}
	}
	return out, nil
}
