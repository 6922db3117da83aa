package shard

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/labelcount"
)

// The count of a label is the number of selected series in its postings. A series that is in several sources, which are
// the head and the blocks, counts only in the first.
//
// The counts depend on which series are selected, but not on their samples, so they rarely change. Identifying the
// selected series takes much less time than counting, and a cached result is returned only if they are the same.

// CountLabels implements model.Reader.CountLabels for some shards of one engine. Series that differ only in the label
// without must be in the same shard.
func CountLabels(ctx context.Context, shards []*Shard, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	if len(shards) == 0 {
		return &model.LabelCounts{}, nil
	}

	cache := shards[0].querier.opts.IndexCache
	key := countsKey(shards, reqs, without)
	cached, _ := cache.Derived(key).(*cachedCounts)
	if cached != nil {
		check := &labelCounting{reqs: reqs, signature: key}
		if err := check.visitShards(ctx, shards); err != nil {
			return nil, err
		}
		if !check.unidentified && check.signature == cached.signature {
			return cached.counts, budget.Of(ctx).Reserve(int64(cached.bytes))
		}
	}

	c := &labelCounting{reqs: reqs, without: without, signature: key, counter: labelcount.New(ctx, without)}
	defer c.counter.Close()
	if err := c.visitShards(ctx, shards); err != nil {
		return nil, err
	}
	counts, err := c.counter.Result()

	// A result can be large, so a count that is requested only once must not evict anything.
	if err == nil && !c.unidentified && (cached != nil || cache.Repeated(key)) {
		size := labelcount.Bytes(counts)
		cache.PutDerived(key, &cachedCounts{c.signature, counts, size}, size)
	}
	return counts, err
}

// cachedCounts is an immutable result of CountLabels.
type cachedCounts struct {
	signature uint64 // see labelCounting
	counts    *model.LabelCounts
	bytes     int
}

// countsKey returns the cache key of a request. It does not depend on the time ranges.
func countsKey(shards []*Shard, reqs []*model.SelectRequest, without string) uint64 {
	key := model.Fingerprint([]byte(without))
	for _, req := range reqs {
		key = combineHashes(key, model.Fingerprint(index.AppendMatchers([]byte{0}, req.Matchers...)))
	}
	for _, s := range shards {
		key = s.querier.derivedKey(derivedLabelCounts, key)
	}
	return key
}

// labelCounting is one pass over the sources of some shards.
type labelCounting struct {
	reqs    []*model.SelectRequest
	without string
	counter *labelcount.Counter // nil if only the signature is needed

	// signature is a hash of the matchers, the sources and their exclusions, which together determine the selected
	// series. It is not valid if unidentified is set.
	signature    uint64
	unidentified bool

	// These describe the current request and shard.
	sel       *Selection
	hasPairs  bool // some series may have the label without
	canRepeat bool // a series can be found more than once
}

func (c *labelCounting) visitShards(ctx context.Context, shards []*Shard) error {
	for _, s := range shards {
		for _, req := range c.reqs {
			if c.unidentified && c.counter == nil {
				return nil
			}
			if err := c.visit(ctx, s, req); err != nil {
				return err
			}
		}
		if c.counter != nil {
			c.counter.ForgetSeries()
		}
	}
	return context.Cause(ctx)
}

// visit passes the sources of one shard for one request.
func (c *labelCounting) visit(ctx context.Context, s *Shard, req *model.SelectRequest) (err error) {
	sel := s.Hold().Fix([]*model.SelectRequest{req})[0]
	defer func() { err = cmp.Or(err, sel.Close()) }()
	sel.chargeTo(ctx)

	// A deduplication or downsampling of this range changes which series have samples in it.
	if sel.dedups != nil {
		c.unidentified = true
		if c.counter == nil {
			return nil
		}
		return sel.eachSeries(ctx, func(x *selected) error { return c.counter.AddNewSeries([]model.Series{x}) })
	}

	c.begin(sel)
	if sel.overlapsHead() {
		if err := c.visitHead(ctx); err != nil {
			return err
		}
	}
	sel.EndSnapshot()
	return sel.eachBlock(ctx, func(b *liveBlock) error { return c.visitBlock(ctx, b) })
}

// begin makes a selection the current one.
func (c *labelCounting) begin(sel *Selection) {
	sources := 0
	if sel.overlapsHead() {
		sources++
	}
	for _, b := range sel.v.blocks {
		if sel.overlapsBlock(b) {
			sources++
		}
	}

	c.sel = sel
	c.hasPairs = c.without != "" && sel.MayHave(c.without)
	c.canRepeat = sources > 1 || len(c.reqs) > 1 || sel.renumbered || c.hasPairs
	c.signature = combineHashes(c.signature, uint64(sources))
}

// identify adds a source to the signature.
func (c *labelCounting) identify(source uint64, excluded exclusions) {
	c.unidentified = c.unidentified || len(excluded.uncertain) > 0

	c.signature = combineHashes(combineHashes(c.signature, source), uint64(len(excluded.all)))
	for _, id := range excluded.all {
		c.signature = combineHashes(c.signature, uint64(id))
	}
}

func (c *labelCounting) visitHead(ctx context.Context) error {
	sel := c.sel
	excluded, err := sel.headExclusions(ctx)
	if err != nil {
		return err
	}
	c.identify(combineHashes(sel.snapshot.version, uint64(sel.snapshot.end)), excluded)
	if c.counter == nil {
		return nil
	}

	numbers, err := sel.searchHead(ctx)
	if err := cmp.Or(err, sel.memory.Add(excluded.bytes())); err != nil {
		return err
	}
	numbers = index.Subtract(numbers, excluded.all)
	if c.canRepeat {
		if numbers, err = c.newInHead(ctx, numbers); err != nil {
			return err
		}
	}

	if len(numbers) < sel.snapshot.byNo.held/postingsPerSeries {
		err = sel.eachBatch(ctx, nil, numbers, c.counter.AddSeries)
	} else {
		err = c.addPostings(ctx, sel.headIndex(ctx), numbers)
	}
	if err != nil {
		return err
	}
	return sel.eachBatch(ctx, nil, excluded.uncertain, c.counter.AddNewSeries)
}

func (c *labelCounting) visitBlock(ctx context.Context, b *liveBlock) error {
	sel := c.sel
	memory := budget.Meter{Read: budget.Of(ctx)}
	defer memory.ReleaseTo(0)

	var excluded exclusions
	var few []uint32
	complete := false
	err := sel.readIndex(ctx, b, func() (err error) {
		if excluded, err = sel.blockExclusions(ctx, b); err == nil && c.counter != nil {
			few, err = c.countBlock(ctx, b, excluded, &memory)
		}
		complete = err == nil
		return err
	})
	if err != nil {
		return err
	}

	// A partial read continues without a corrupt block. Other reads must not receive its result.
	c.unidentified = c.unidentified || !complete || sel.omittedIndexes != nil && len(few) > 0
	c.identify(b.identity, excluded)
	if c.counter == nil {
		return nil
	}

	if err := sel.eachBatch(ctx, b, few, c.counter.AddSeries); err != nil {
		return err
	}
	return sel.eachBatch(ctx, b, excluded.uncertain, c.counter.AddNewSeries)
}

// countBlock counts the new series of a block that are not excluded. If they are so few that reading them is faster, it
// returns them instead.
func (c *labelCounting) countBlock(ctx context.Context, b *liveBlock, excluded exclusions, memory *budget.Meter) (few []uint32, _ error) {
	ords, err := c.sel.matchBlock(ctx, b)
	if err := cmp.Or(err, memory.Add(matchBytes*cap(ords)+excluded.bytes())); err != nil {
		return nil, err
	}
	ords = index.Subtract(ords, excluded.all)
	if c.canRepeat {
		if ords, err = c.newInBlock(ctx, b, ords); err != nil {
			return nil, err
		}
	}

	if len(ords) < b.r.Meta().Series/postingsPerSeries {
		return ords, nil
	}
	// The postings of all labels would displace what queries need in the cache.
	return nil, c.addPostings(ctx, b.r.WithContext(block.OnePass(ctx)), ords)
}

// addPostings counts some series of a source.
func (c *labelCounting) addPostings(ctx context.Context, src index.Source, ids []uint32) error {
	if len(ids) == 0 {
		return nil
	}
	names, err := src.Names()
	if err != nil {
		return err
	}

	c.counter.AddTotal(len(ids))
	for _, name := range names {
		err := src.Values(name, "", nil, func(value string, list []uint32) error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return c.counter.AddLabel(name, value, index.CountCommon(list, ids))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// newInHead removes the series that have been counted before from a list, and records the others.
func (c *labelCounting) newInHead(ctx context.Context, numbers []uint32) ([]uint32, error) {
	fresh := numbers[:0]
	var entries []tableEntry
	var key []byte
	for batch := range slices.Chunk(numbers, takeBatch) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}

		entries = c.sel.appendKeys(entries[:0], batch)
		for _, e := range entries {
			fingerprint, _ := c.sel.packed.Summary(e.key)
			if c.hasPairs {
				key = c.sel.packed.Append(key[:0], e.key)
				fingerprint = c.counter.Fingerprint(key)
			}

			isNew, err := c.counter.IsNew(fingerprint)
			if err != nil {
				return nil, err
			}
			if isNew {
				fresh = append(fresh, e.no)
			}
		}
	}
	return fresh, nil
}

// newInBlock is newInHead for a block.
func (c *labelCounting) newInBlock(ctx context.Context, b *liveBlock, ords []uint32) ([]uint32, error) {
	fresh := ords[:0]
	scan := b.r.WithContext(ctx).CachedScan()
	defer scan.TrimPage()

	for i, ord := range ords {
		if i%takeBatch == 0 && ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err := scan.Peek(ord); err != nil {
			return nil, err
		}

		fingerprint := scan.Hash
		if c.hasPairs {
			if err := scan.LoadKey(); err != nil {
				return nil, err
			}
			fingerprint = c.counter.Fingerprint(scan.BorrowKey())
		}

		isNew, err := c.counter.IsNew(fingerprint)
		if err != nil {
			return nil, err
		}
		if isNew {
			fresh = append(fresh, ord)
		}
	}
	return fresh, nil
}
