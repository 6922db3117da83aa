package query

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// PairReader deduplicates the series of an HA pair. See NewPairReader.
type PairReader struct {
	model.Reader
	label  string
	shared *pairShared
}

var (
	_ model.ShardedReader = (*PairReader)(nil)
	_ model.StreamReader  = (*PairReader)(nil)
	_ model.ChangesReader = (*PairReader)(nil)
)

// pairShared is what readers of the same pairs share.
type pairShared struct {
	pool              budget.Pool[pairScratch]
	dropped, switches atomic.Uint64
}

type pairScratch struct {
	chooser pair.Chooser
	parts   []*model.Columns
	merged  model.Columns
}

// NewPairReader returns a reader that merges the series of r that differ only in the given replica
// label. A merged series lacks that label, and package pair chooses its samples. A request that has
// a matcher on the label sees the series as they are stored.
func NewPairReader(r model.Reader, label string) *PairReader {
	return &PairReader{r, label, &pairShared{pool: budget.Pool[pairScratch]{New: func() *pairScratch { return &pairScratch{} }}}}
}

// Dropped returns the number of samples that reads decoded but omitted in favor of another
// replica's. A sample is counted each time it is read.
func (p *PairReader) Dropped() uint64 { return p.shared.dropped.Load() }

// Switches returns the number of times that reads switched from one replica to another.
func (p *PairReader) Switches() uint64 { return p.shared.switches.Load() }

// over is the same for another reader.
func (p *PairReader) over(r model.Reader) *PairReader { return &PairReader{r, p.label, p.shared} }

// raw reports whether a request, which may be nil, selects the series as they are stored.
func (p *PairReader) raw(req *model.SelectRequest) bool { return req != nil && req.Names(p.label) }

// farTime keeps the ends of an unbounded range from overflowing.
const farTime = math.MaxInt64 - 2*pair.Bucket

// choiceInput returns the range of the samples on which the choice in a range depends.
func choiceInput(minT, maxT int64) (int64, int64) {
	if minT > -farTime {
		start := pair.Floor(minT)
		if minT-start < pair.Margin {
			start -= pair.Margin
		}
		minT = start
	}
	if maxT < farTime {
		maxT = pair.Floor(maxT) + pair.Bucket + pair.Margin - 1
	}
	return minT, maxT
}

// choiceAffected returns the range in which the samples of a range can change the choice.
func choiceAffected(minT, maxT int64) (int64, int64) {
	if minT > -farTime {
		minT = pair.Floor(minT - pair.Margin)
	}
	if maxT < farTime {
		end := pair.Floor(maxT) + pair.Bucket
		if end-maxT <= pair.Margin {
			end += pair.Margin
		}
		maxT = end - 1
	}
	return minT, maxT
}

// SelectAll implements model.Reader.
func (p *PairReader) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	has := func(sel *model.Selection) bool { return p.anyPaired(sel.Series) }
	sels, paired, err := look(ctx, p, reqs, p.Reader.SelectAll, has)
	if err != nil {
		return nil, err
	}
	for k, req := range reqs {
		if paired[k] {
			sels[k] = p.join(sels[k], req)
		}
		if err := req.Allows(len(sels[k].Series)); err != nil {
			model.CloseAll(sels)
			return nil, err
		}
	}
	return sels, nil
}

// anyPaired reports whether one of the series has the label of the senders.
func (p *PairReader) anyPaired(list []model.Series) bool {
	return slices.ContainsFunc(list, func(s model.Series) bool {
		if k, ok := s.(model.KeyedSeries); ok { // it need not decode its labels
			return model.KeyHas(k.Key(), p.label)
		}
		return s.Labels().Has(p.label)
	})
}

// SelectStreams implements model.StreamReader.
func (p *PairReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, together string) ([]*model.Stream, error) {
	if together != "" { // pieces can keep one label's series together, which is ours
		return model.Streams(p.SelectAll(ctx, reqs))
	}
	ask := func(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Stream, error) {
		return model.SelectStreams(ctx, p.Reader, reqs, p.label)
	}
	has := func(s *model.Stream) bool {
		if s.Pieces > 1 || s.Labelled || s.Unlabelled {
			return s.Labelled
		}
		list, _ := s.Piece(ctx, 0) // whoever takes it gets the error
		return p.anyPaired(list)
	}
	streams, paired, err := look(ctx, p, reqs, ask, has)
	for k, s := range streams {
		piece := s.Piece
		s.Piece = func(ctx context.Context, i int) ([]model.Series, error) {
			list, err := piece(ctx, i)
			if err != nil {
				return nil, asAsked(err, reqs[k])
			}
			if paired[k] {
				list = p.join(&model.Selection{Series: list}, reqs[k]).Series
			}
			return list, reqs[k].Allows(len(list))
		}
	}
	return streams, err
}

// SelectSharded implements model.ShardedReader.
func (p *PairReader) SelectSharded(ctx context.Context, reqs []*model.SelectRequest) ([]*model.ShardedSelection, error) {
	ask := func(ctx context.Context, reqs []*model.SelectRequest) ([]*model.ShardedSelection, error) {
		return model.SelectSharded(ctx, p.Reader, reqs)
	}
	has := func(sel *model.ShardedSelection) bool {
		return slices.ContainsFunc(sel.Shards, func(s model.ShardSeries) bool {
			return slices.ContainsFunc(s.Series, func(s model.KeyedSeries) bool { return model.KeyHas(s.Key(), p.label) })
		})
	}
	sels, paired, err := look(ctx, p, reqs, ask, has)
	if err != nil {
		return nil, err
	}
	for k, req := range reqs {
		if paired[k] {
			p.joinShards(sels[k], req)
		}
		if err := req.Allows(sels[k].Len()); err != nil {
			closeAll(sels)
			return nil, err
		}
	}
	return sels, nil
}

// Changes implements model.ChangesReader. For an HA pair, one sample can change which replica is
// chosen for its entire time bucket, and for an adjacent one.
func (p *PairReader) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	whole := *req
	whole.Within.MinT, whole.Within.MaxT = choiceInput(req.Within.MinT, req.Within.MaxT)
	whole.Label = p.label
	c := model.ChangesOf(ctx, p.Reader, &whole)
	if c != nil && c.Labelled {
		for i, t := range c.Times {
			c.Times[i].MinT, c.Times[i].MaxT = choiceAffected(t.MinT, t.MaxT)
		}
	}
	return c
}

func closeAll[S interface{ Close() }](sels []S) {
	for _, s := range sels {
		s.Close()
	}
}

// look selects for requests until it is known which of them meet a pair's series; of these it
// has whole buckets then.
func look[S interface{ Close() }](ctx context.Context, p *PairReader, reqs []*model.SelectRequest,
	sel func(context.Context, []*model.SelectRequest) ([]S, error), has func(S) bool,
) (sels []S, paired []bool, err error) {
	ask, paired := make([]*model.SelectRequest, len(reqs)), make([]bool, len(reqs))
	for k, req := range reqs {
		if ask[k] = req; !p.raw(req) {
			twice := *req
			twice.MaxSeries *= 2
			ask[k] = &twice
		}
	}
	for {
		if sels, err = sel(ctx, ask); err != nil {
			return nil, nil, asAsked(err, reqs...)
		}
		found := false // a pair may come from one look to the next
		for k, x := range sels {
			if !paired[k] && !p.raw(reqs[k]) && has(x) {
				ask[k].MinT, ask[k].MaxT = choiceInput(reqs[k].MinT, reqs[k].MaxT)
				paired[k], found = true, true
			}
		}
		if !found {
			return sels, paired, nil
		}
		closeAll(sels) // all once more, since they are to be of one instant
	}
}

// asAsked makes an error about the limit that look has doubled one about the limit that was set.
func asAsked(err error, reqs ...*model.SelectRequest) error {
	if limit, is := errors.AsType[*model.LimitError](err); is && limit.What == "series" {
		for _, req := range reqs {
			if limit.Limit == 2*int64(req.MaxSeries) {
				return model.TooManySeries(req.MaxSeries)
			}
		}
	}
	return err
}

// join makes of a selection over whole buckets the one that was asked for.
func (p *PairReader) join(sel *model.Selection, req *model.SelectRequest) *model.Selection {
	out := &model.Selection{Release: sel.Close}
	for _, s := range p.group(sel.Series) {
		s.minT, s.maxT = req.MinT, req.MaxT
		out.Series = append(out.Series, s)
	}
	return out
}

// joinShards is join for the other form. Shards whose series are of one pair become one: that
// is so in a data directory which does not place series without the label.
func (p *PairReader) joinShards(sel *model.ShardedSelection, req *model.SelectRequest) {
	of := map[string]int{} // the shard of a series without the label
	var key []byte
	for i, s := range sel.Shards {
		for _, x := range s.Series {
			key = model.AppendKeyWithout(key[:0], x.Key(), p.label)
			if first, seen := of[string(key)]; seen && first != i {
				all := model.ShardSeries{Shard: -1}
				for _, s := range sel.Shards {
					all.Series = append(all.Series, s.Series...)
				}
				sel.Shards = []model.ShardSeries{all}
				p.joinShards(sel, req)
				return
			}
			of[string(key)] = i
		}
	}
	for i := range sel.Shards {
		s := &sel.Shards[i]
		model.SortSeries(s.Series)
		list := make([]model.Series, len(s.Series))
		for k, x := range s.Series {
			list[k] = x
		}
		s.Series = s.Series[:0:0]
		for _, x := range p.group(list) {
			x.minT, x.maxT = req.MinT, req.MaxT
			s.Series = append(s.Series, x)
		}
	}
}

// group joins the senders' series, which are sorted by their labels; what it returns is sorted
// by those that they share.
func (p *PairReader) group(list []model.Series) []*pairSeries {
	all := make([]*pairSeries, len(list))
	for i, s := range list {
		all[i] = p.withoutReplica(s)
	}
	// Stable: of equal labels the senders stay in order of their own label.
	slices.SortStableFunc(all, func(a, b *pairSeries) int { return labels.Compare(a.labels, b.labels) })
	out := all[:0]
	for _, s := range all {
		if n := len(out); n > 0 && labels.Equal(out[n-1].labels, s.labels) {
			out[n-1].of = append(out[n-1].of, s.of...)
		} else {
			out = append(out, s)
		}
	}
	return out
}

// withoutReplica returns s without the replica label. If s lacks that label, they share the labels and the key.
func (p *PairReader) withoutReplica(s model.Series) *pairSeries {
	x := &pairSeries{p: p, first: [1]model.Series{s}}
	x.of = x.first[:]
	if k, ok := s.(model.KeyedSeries); ok {
		x.key = k.Key()
	} else {
		x.key = model.AppendKey(nil, s.Labels())
	}
	if model.KeyHas(x.key, p.label) {
		x.key = model.AppendKeyWithout(make([]byte, 0, len(x.key)), x.key, p.label)
		x.labels = model.KeyLabels(x.key)
	} else {
		x.labels = s.Labels()
	}
	return x
}

// pairSeries is one series of one or more senders.
type pairSeries struct {
	p          *PairReader
	labels     labels.Labels
	key        []byte
	of         []model.Series
	first      [1]model.Series // the memory for of, while there is one sender
	minT, maxT int64
}

// Labels implements model.Series.
func (s *pairSeries) Labels() labels.Labels { return s.labels }

// Key implements model.KeyedSeries.
func (s *pairSeries) Key() []byte { return s.key }

// Read implements model.Series.
func (s *pairSeries) Read(dst *model.Columns) error {
	x := s.p.shared.pool.Get()
	defer s.p.shared.pool.Put(x)
	for len(x.parts) < len(s.of) {
		x.parts = append(x.parts, &model.Columns{})
	}
	dst.NoExemplars = true
	for i, of := range s.of {
		x.parts[i].Reset()
		x.parts[i].Context = dst.Context
		x.parts[i].Fill = dst.Fill.Source() // so that senders are compared by their original samples
		if err := of.Read(x.parts[i]); err != nil {
			return err
		}
		dst.Bytes += x.parts[i].Bytes
		dst.NoExemplars = dst.NoExemplars && x.parts[i].NoExemplars
	}
	merged, had := x.parts[0], len(dst.T)
	if len(s.of) > 1 {
		merged = &x.merged
		merged.Reset()
		o := x.chooser.MergeRange(merged, x.parts[:len(s.of)], s.minT, s.maxT)
		s.p.shared.dropped.Add(uint64(o.Dropped))
		s.p.shared.switches.Add(uint64(o.Switches))
	}
	appendRange(dst, merged, s.minT, s.maxT)
	dst.AddEstimates(had, model.EstimatesWithin(merged.Estimates, s.minT, s.maxT))
	return nil
}

// ReadWindows implements model.WindowedSeries.
func (s *pairSeries) ReadWindows(dst *model.Columns, w *model.Windows) error {
	// The senders were selected for a wider range, which only the windows limit.
	within := w.First-w.Width >= max(s.minT, math.MinInt64+1)-1 && w.First+int64(w.Count-1)*w.Step <= s.maxT
	if x, ok := s.of[0].(model.WindowedSeries); ok && within && len(s.of) == 1 {
		return x.ReadWindows(dst, w)
	}
	if x, ok := s.of[0].(model.MergeableSeries); ok && within {
		if merged, err := x.ReadMerged(dst, w, s.of); merged.OK || err != nil {
			s.p.shared.dropped.Add(uint64(merged.Dropped))
			s.p.shared.switches.Add(uint64(merged.Switches))
			return err
		}
	}
	return s.Read(dst)
}

// appendRange appends what of src lies between two times, both inclusive.
func appendRange(dst, src *model.Columns, minT, maxT int64) {
	i, _ := slices.BinarySearch(src.T, minT)
	k := len(src.T)
	if maxT < math.MaxInt64 {
		k, _ = slices.BinarySearch(src.T, maxT+1)
	}
	if k > i && (len(src.ST) > 0 || len(dst.ST) > 0) {
		dst.ST = append(dst.ST, make([]int64, len(dst.T)-len(dst.ST))...)
		if len(src.ST) > 0 {
			dst.ST = append(dst.ST, src.ST[i:k]...)
		} else {
			dst.ST = append(dst.ST, make([]int64, k-i)...)
		}
	}
	if k > i {
		dst.T, dst.V = append(dst.T, src.T[i:k]...), append(dst.V, src.V[i:k]...)
	}
	for _, h := range src.Hist {
		if h.T >= minT && h.T <= maxT {
			dst.Hist = append(dst.Hist, h)
		}
	}
}

// LabelNames implements model.Reader.
func (p *PairReader) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	if req != nil && req.LabelLimit > 0 && req.LabelLimit < math.MaxInt { // The replica label may be among the first names.
		req = new(*req)
		req.LabelLimit++
	}

	names, err := p.Reader.LabelNames(ctx, req)
	if err != nil || p.raw(req) {
		return names, err
	}
	return slices.DeleteFunc(names, func(n string) bool { return n == p.label }), nil
}

// Exemplars implements model.Reader. It returns the exemplars of all replicas.
func (p *PairReader) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	list, err := p.Reader.Exemplars(ctx, req)
	if err != nil || p.raw(req) {
		return list, err
	}
	b := labels.NewBuilder(labels.EmptyLabels())
	for i := range list {
		b.Reset(list[i].Labels)
		list[i].Labels = b.Del(p.label).Labels()
	}
	slices.SortStableFunc(list, func(a, b model.SeriesExemplars) int { return labels.Compare(a.Labels, b.Labels) })
	var out []model.SeriesExemplars
	for _, s := range list {
		if n := len(out); n > 0 && labels.Equal(out[n-1].Labels, s.Labels) {
			out[n-1].Exemplars = slices.Concat(out[n-1].Exemplars, s.Exemplars)
			slices.SortStableFunc(out[n-1].Exemplars, func(a, b model.Exemplar) int { return int(max(-1, min(1, a.T-b.T))) })
		} else {
			out = append(out, s)
		}
	}
	return out, nil
}
