package shard

import (
	"context"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/keyrange"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/internal/storage"
)

// seriesTables presents the series of blocks, and of a copy of the head, to package keyrange. Table i is blocks[i], and
// the head follows the last block.
type seriesTables struct {
	ctx        context.Context
	owner      *blockSet
	blocks     []*liveBlock // oldest in the log first
	head       headCopy
	minT, maxT int64 // series outside this range have no size
}

// headCopy is a copy of series in the head whose keys have not been unpacked.
type headCopy struct {
	series []*selected
	keys   serieskeys.Packed
}

// all returns every position.
func (t *seriesTables) all() (set keyrange.Set, _ error) {
	for i, b := range t.blocks {
		if b.r == nil {
			return nil, t.owner.inQuarantine(b, *b.bad.Load())
		}
		if err := b.r.Load(); err != nil {
			return nil, t.owner.suspect(b, err)
		}
		set = append(set, keyrange.Span{Table: uint32(i), To: uint32(b.r.Meta().Series)})
	}
	return append(set, t.headSpan()), nil
}

func (t *seriesTables) headSpan() keyrange.Span {
	return keyrange.Span{Table: uint32(len(t.blocks)), To: uint32(len(t.head.series))}
}

// read is a keyrange.Source.
func (t *seriesTables) read(set keyrange.Set, fn func(keyrange.Entry)) error {
	if t.ctx.Err() != nil {
		return storage.Cause(t.ctx)
	}
	var scan *block.Scan
	var key []byte
	for i, span := range set {
		if int(span.Table) == len(t.blocks) {
			for at := span.From; at < span.To; at++ {
				key = t.head.keys.Append(key[:0], t.head.series[at].packed)
				fn(keyrange.Entry{Table: span.Table, Position: at, Key: key, Bytes: MatchBytes(key)})
			}
			continue
		}
		b := t.blocks[span.Table]
		if i == 0 || set[i-1].Table != span.Table {
			scan = b.r.WithContext(t.ctx).TransientScan()
		}
		for ord := span.From; ord < span.To; ord++ {
			if err := scan.Locate(ord); err != nil {
				return t.owner.suspect(b, err)
			}
			e := keyrange.Entry{Table: span.Table, Position: ord, Key: scan.Key}
			if scan.Overlaps(t.minT, t.maxT) {
				e.Bytes = MatchBytes(scan.Key)
			}
			fn(e)
		}
	}
	return nil
}
