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
	"github.com/strandline-db/strandline/shard/model/labelcount"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// PairReader deduplicates the series of an HA pair. See NewPairReader.
type PairReader struct {
	inner  model.Reader
	label  string
	shared *pairShared
}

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

// ReplicaLabel implements model.Deduplicator.
func (p *PairReader) ReplicaLabel() string { return p.label }

// Over implements model.Deduplicator.
func (p *PairReader) Over(r model.Reader) model.Reader { return &PairReader{r, p.label, p.shared} }

// Placement implements model.Reader. Merging changes data but allows push-down, because each fragment request
// carries the replica label.
func (p *PairReader) Placement() model.Placement {
	inner := p.inner.Placement()
	if inner.Deduplicator != nil { // A fragment request has only one replica label.
		return model.Placement{Deduplicator: p}
	}
	return model.Placement{Scatterer: inner.Scatterer, Deduplicator: p}
}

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

// anyPaired reports whether one of the series has the label of the senders.
func (p *PairReader) anyPaired(list []model.Series) bool {
	return slices.ContainsFunc(list, func(s model.Series) bool { return model.KeyHas(s.Key(), p.label) })
}

// SelectStreams implements model.Reader.
func (p *PairReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	if opts == (model.StreamOptions{}) {
		opts.Together = p.label
	} else { // Pieces can keep the series of only one label together, and merging needs that for the replica label.
		opts = model.StreamOptions{Whole: true}
	}
	streams, paired, err := p.selectStored(ctx, reqs, opts)
	if err != nil {
		return nil, err
	}

	for k, s := range streams {
		piece := s.Piece
		s.Piece = func(ctx context.Context, i int) ([]model.Series, error) {
			list, err := piece(ctx, i)
			if err != nil {
				return nil, asAsked(err, reqs[k])
			}
			if paired[k] {
				list = p.join(list, reqs[k])
			}
			return list, reqs[k].Allows(len(list))
		}
	}
	return streams, nil
}

// hasPairs reports whether a stream may have series with the replica label.
func (p *PairReader) hasPairs(ctx context.Context, s *model.Stream) bool {
	if s.Pieces > 1 || s.Labelled || s.Unlabelled {
		return s.Labelled
	}
	list, _ := s.Piece(ctx, 0) // The caller receives the error when it reads the piece.
	return p.anyPaired(list)
}

// Scan implements model.Reader. Merging needs the series of all replicas at the same time, so it uses the Scan
// of the storage only if there is nothing to merge.
func (p *PairReader) Scan(ctx context.Context, req *model.SelectRequest, fn func(model.Series) error) error {
	if p.raw(req) {
		return p.inner.Scan(ctx, req, fn)
	}

	paired, err := p.selectsPairs(ctx, req)
	if err != nil {
		return err
	}
	if paired {
		return model.ScanStreams(ctx, p, req, fn)
	}

	// A pair that is first written after the lookup would be visited without being merged. The scan started
	// before that write, so it may omit the pair.
	unpaired := *req
	unpaired.Matchers = append(slices.Clip(req.Matchers), labels.MustNewMatcher(labels.MatchEqual, p.label, ""))
	unpaired.Narrowed = append(slices.Clip(req.Narrowed), p.label)
	return p.inner.Scan(ctx, &unpaired, fn)
}

// selectsPairs reports whether a request selects a stored series that has the replica label.
func (p *PairReader) selectsPairs(ctx context.Context, req *model.SelectRequest) (bool, error) {
	ctx, memory := budget.Part(ctx)
	defer memory.Close()

	lookup := *req
	lookup.LabelLimit = 1
	replicas, err := p.inner.LabelValues(ctx, p.label, &lookup)
	return len(replicas) > 0, err
}

// Changes implements model.Reader. For an HA pair, one sample can change which replica is
// chosen for its entire time bucket, and for an adjacent one.
func (p *PairReader) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	whole := *req
	whole.Within.MinT, whole.Within.MaxT = choiceInput(req.Within.MinT, req.Within.MaxT)
	whole.Label = p.label
	c := p.inner.Changes(ctx, &whole)
	if c != nil && c.Labelled {
		for i, t := range c.Times {
			c.Times[i].MinT, c.Times[i].MaxT = choiceAffected(t.MinT, t.MaxT)
		}
	}
	return c
}

// selectStored selects the stored series, and reports which streams have series of an HA pair. It repeats the
// selection until the time range of those streams includes the whole buckets that merging needs.
func (p *PairReader) selectStored(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, []bool, error) {
	stored := make([]*model.SelectRequest, len(reqs))
	for k, req := range reqs {
		stored[k] = req
		if !p.raw(req) {
			stored[k] = new(*req)
			stored[k].MaxSeries *= 2
		}
	}

	paired := make([]bool, len(reqs))
	for {
		streams, err := p.inner.SelectStreams(ctx, stored, opts)
		if err != nil {
			return nil, nil, asAsked(err, reqs...)
		}

		found := false // A pair can be written between two attempts.
		for k, s := range streams {
			if !paired[k] && !p.raw(reqs[k]) && p.hasPairs(ctx, s) {
				stored[k].MinT, stored[k].MaxT = choiceInput(reqs[k].MinT, reqs[k].MaxT)
				paired[k] = true
				found = true
			}
		}
		if !found {
			return streams, paired, nil
		}
		model.CloseStreams(streams) // All are selected again, because they must be from one snapshot.
	}
}

// asAsked makes an error about the limit that selectStored has doubled one about the limit that was set.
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

// join merges series that were selected for whole buckets, and restricts them to the time range of req.
func (p *PairReader) join(list []model.Series, req *model.SelectRequest) []model.Series {
	groups := p.group(list)
	out := make([]model.Series, len(groups))
	for i, s := range groups {
		s.minT, s.maxT = req.MinT, req.MaxT
		out[i] = s
	}
	return out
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
	x := &pairSeries{p: p, key: s.Key(), first: [1]model.Series{s}}
	x.of = x.first[:]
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

// Key implements model.Series.
func (s *pairSeries) Key() []byte { return s.key }

// KeyCursor implements model.Series.
func (s *pairSeries) KeyCursor() model.KeyCursor { return model.NewKeyCursor(s.key) }

// Fingerprint implements model.Series.
func (s *pairSeries) Fingerprint() uint64 { return model.Fingerprint(s.key) }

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

// ReadWindows implements model.Series.
func (s *pairSeries) ReadWindows(dst *model.Columns, w *model.Windows) error {
	// The senders were selected for a wider range, which only the windows limit. A series that ignores them returns
	// additional samples, which are in no window.
	within := w.First-w.Width >= max(s.minT, math.MinInt64+1)-1 && w.First+int64(w.Count-1)*w.Step <= s.maxT
	if within && len(s.of) == 1 {
		return s.of[0].ReadWindows(dst, w)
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

	names, err := p.inner.LabelNames(ctx, req)
	if err != nil || p.raw(req) {
		return names, err
	}
	return slices.DeleteFunc(names, func(n string) bool { return n == p.label }), nil
}

// LabelValues implements model.Reader. It also returns the values of the replica label.
func (p *PairReader) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	return p.inner.LabelValues(ctx, name, req)
}

// CountLabels implements model.Reader.
func (p *PairReader) CountLabels(ctx context.Context, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	// The storage can ignore only one label, and only for all requests.
	if !slices.ContainsFunc(reqs, func(req *model.SelectRequest) bool { return !p.raw(req) }) {
		return p.inner.CountLabels(ctx, reqs, without)
	}
	if slices.ContainsFunc(reqs, p.raw) || without != "" && without != p.label {
		return labelcount.Selected(ctx, p.SelectStreams, reqs, without)
	}

	// A selection of pairs has the series of whole buckets; see selectStored.
	stored := slices.Clone(reqs)
	for k, req := range reqs {
		paired, err := p.selectsPairs(ctx, req)
		if err != nil {
			return nil, err
		}
		if paired {
			stored[k] = new(*req)
			stored[k].MinT, stored[k].MaxT = choiceInput(req.MinT, req.MaxT)
		}
	}
	return p.inner.CountLabels(ctx, stored, p.label)
}

// Metadata implements model.Reader.
func (p *PairReader) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	return p.inner.Metadata(ctx, metric)
}

// Exemplars implements model.Reader. It returns the exemplars of all replicas.
func (p *PairReader) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	list, err := p.inner.Exemplars(ctx, req)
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
