package shard

import (
	"context"
	"errors"
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// AllKeys reports whether accept returns true for the key of every stored series, including hidden ones. It skips the
// unreadable parts of corrupt blocks. A key can be passed more than once, and is valid only during the call.
func (s *Shard) AllKeys(ctx context.Context, accept func(key []byte) bool) (_ bool, err error) {
	sel := s.Hold().Fix([]*model.SelectRequest{{MinT: math.MinInt64, MaxT: math.MaxInt64}})[0]
	defer func() { err = errors.Join(err, sel.Close()) }()
	if err := sel.copyHead(ctx); err != nil {
		return false, err
	}
	var key []byte
	for _, x := range sel.taken {
		key = sel.packed.Append(key[:0], x.packed)
		if !accept(key) {
			return false, nil
		}
	}
	keys := keyMerge{blocks: s.blocks, skipCorrupt: true}
	for _, b := range sel.v.blocks {
		if b.r != nil {
			keys.add(b)
		}
	}
	for ctx.Err() == nil {
		more, err := keys.advance()
		if !more {
			return err == nil, err
		}
		if sel.partition.has(keys.key) && !accept(keys.key) {
			return false, nil
		}
	}
	return false, context.Cause(ctx)
}
