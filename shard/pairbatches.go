package shard

import (
	"bytes"
	"context"
	"math"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/keyrange"
)

// pairBatches finds the HA pairs for a blockSource. It reads ahead of the source, and holds the pairs of one batch of
// keys at a time.
type pairBatches struct {
	tables *seriesTables
	finder *pairFinder
	ahead  keyMerge
	queued [][]byte               // keys that follow the batch
	last   []byte                 // key of the batch
	groups map[string][]*selected // by the key of each member
}

func newPairBatches(ctx context.Context, owner *blockSet, blocks []*liveBlock, label string) (_ *pairBatches, err error) {
	p := &pairBatches{
		tables: &seriesTables{ctx: ctx, owner: owner, blocks: blocks, minT: math.MinInt64, maxT: math.MaxInt64},
		ahead:  keyMerge{blocks: owner},
	}
	for _, b := range blocks {
		p.ahead.add(b)
	}
	p.finder, err = newPairFinder(p.tables, label, bytes.Compare)
	return p, err
}

// membersOf returns the series with a key and its partners, in the order of their labels. It returns nil if there is
// no partner, or if p is nil. The key must be in a block, and must not precede that of the previous call.
func (p *pairBatches) membersOf(key []byte) ([]*selected, error) {
	if p == nil {
		return nil, nil
	}
	for bytes.Compare(key, p.last) > 0 {
		if err := p.nextBatch(); err != nil {
			return nil, err
		}
	}
	return p.groups[string(key)], nil
}

func (p *pairBatches) nextBatch() error {
	if len(p.queued) == 0 {
		if err := p.readAhead(); err != nil {
			return err
		}
	}
	n, set, err := p.finder.find(p.queued)
	if err != nil {
		return err
	}
	p.last = p.queued[n-1]
	p.queued = p.queued[n:]

	p.groups = map[string][]*selected{}
	groups := pairGroups{label: p.finder.label, byKey: map[string][]*selected{}}
	series := map[string]*selected{}
	err = p.tables.read(set, func(e keyrange.Entry) {
		x := series[string(e.Key)]
		if x == nil {
			x = &selected{key: string(e.Key)}
			series[x.key] = x
			groups.add(x)
		}
		x.blocks = append(x.blocks, blockPart{b: p.tables.blocks[e.Table], list: block.ListOf(e.Position)})
	})
	groups.each(func(members []*selected) {
		for _, x := range members {
			p.groups[x.key] = members
		}
	})
	return err
}

// readAhead queues keys, few enough for one batch if each has one partner.
func (p *pairBatches) readAhead() error {
	for size := 0; size < p.finder.maxBytes/3; {
		ok, err := p.ahead.advance()
		if !ok {
			return err
		}
		p.queued = append(p.queued, bytes.Clone(p.ahead.key))
		size += len(p.ahead.current) * MatchBytes(p.ahead.key)
	}
	return nil
}
