package index

import "context"

// Cancelable returns a source that fails with the cause of ctx once it is canceled, even in the
// middle of matching a regular expression against all values of a label.
func Cancelable(ctx context.Context, src Source) Source { return cancelable{src, ctx} }

type cancelable struct {
	Source
	ctx context.Context
}

// Has implements Source.
func (c cancelable) Has(name string) ([]uint32, error) {
	if c.ctx.Err() != nil {
		return nil, context.Cause(c.ctx)
	}
	return c.Source.Has(name)
}

// Values implements Source.
func (c cancelable) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	checked := keep
	if keep != nil {
		checked = func(v string) bool { return c.ctx.Err() == nil && keep(v) }
	}
	if err := c.Source.Values(name, prefix, checked, emit); err != nil || c.ctx.Err() == nil {
		return err
	}
	return context.Cause(c.ctx)
}

// matchCacheOf returns the MatchCache of a source, or nil.
func matchCacheOf(src Source) MatchCache {
	if c, ok := src.(cancelable); ok {
		src = c.Source
	}
	cache, _ := src.(MatchCache)
	return cache
}
