package reads

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// pageCacheBytes limits a remote selection's cache of series that arrived together with a requested one.
const pageCacheBytes = 16 << 20

// The queries of rpc.KindNames.
const (
	queryNames = iota
	queryValues
	queryExemplars
)

// remoteSelection is the client side of a selection on another node. Samples are fetched on demand, in pages.
type remoteSelection struct {
	link     *rpc.Link
	ctx      context.Context
	cancel   context.CancelFunc
	id       uint64
	total    int           // series
	inFlight chan struct{} // holds a token while a request is in flight
	// rawOnly is set once the node has rejected a read with windows, because it runs an older version.
	rawOnly atomic.Bool
	// spreadOnly is set once the node has rejected a fill after model.FillHold, for the same reason.
	spreadOnly atomic.Bool
	objects    bool // reads use mode ReadObjects; guarded by inFlight
	mu         struct {
		sync.Mutex
		pages map[seriesRead][]byte // complete series that have not been read yet
		order []seriesRead
		bytes int
	}
	// memory is the part of the read that pays for the series and for the largest size of mu.pages.
	memory    *budget.Read
	maxCached int // guarded by inFlight
}

// seriesRead identifies the result of reading one series of a selection.
type seriesRead struct {
	series  int
	windows model.Windows // zero: all samples
	fill    model.Fill
}

// selectAt opens selections on another node, from one snapshot. An older version does not support that, and
// receives one request per selection.
func (svc *Service) selectAt(ctx context.Context, at Source, shards []int, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	b := svc.opts.Peers.Bulk(at.Node)
	out, err := openSelections(ctx, b, at.Life, shards, reqs)
	if len(reqs) == 1 || !errors.Is(err, rpc.ErrMessage) {
		return out, err
	}
	for i := range reqs {
		one, err := openSelections(ctx, b, at.Life, shards, reqs[i:i+1])
		if err != nil {
			model.CloseAll(out)
			return nil, err
		}
		out = append(out, one...)
	}
	return out, nil
}

// openSelections opens selections of shards at the link's node.
func openSelections(ctx context.Context, l *rpc.Link, life uint64, shards []int, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	all, d, err := callSelect(ctx, l, life, shards, reqs)
	if err != nil {
		return nil, err
	}
	out := make([]*model.Selection, len(all))
	for i, r := range all {
		r.ctx, r.cancel = context.WithCancel(ctx)
		_, r.memory = budget.Part(ctx)
		context.AfterFunc(r.ctx, r.close) // after Release, or when ctx ends
		out[i] = &model.Selection{Release: func() { r.cancel(); r.memory.Close() }}
	}
	for i, r := range all {
		if err = r.keys(out[i], d); err != nil {
			break
		}
	}
	if err == nil {
		err = d.End()
	}
	if err != nil {
		model.CloseAll(out)
		return nil, err
	}
	return out, nil
}

// callSelect sends rpc.KindSelect. The caller must close the selections. The decoder has the first page of their keys.
func callSelect(ctx context.Context, l *rpc.Link, life uint64, shards []int, reqs []*model.SelectRequest) ([]*remoteSelection, *wire.Decoder, error) {
	late := func(b []byte, err error) { // the caller has stopped waiting
		if err == nil {
			for _, r := range openedSelections(l, wire.Decode(b), len(reqs)) {
				r.close()
			}
		}
	}
	b, err := l.CallFor(ctx, nil, late, rpc.KindSelect, splitsOf(layoutOf(ctx)), wire.PutSelect(wire.PutUvarints(nil, life), shards, reqs...))
	if err != nil {
		return nil, nil, err
	}
	d := wire.Decode(b)
	all := openedSelections(l, d, len(reqs))
	if d.Bad {
		return nil, nil, rpc.ErrMessage
	}
	if all == nil {
		return nil, nil, model.TooManySeries(reqs[0].MaxSeries)
	}
	return all, d, nil
}

// openedSelections decodes the selections in a response to rpc.KindSelect. It returns nil if they have too many
// series.
func openedSelections(l *rpc.Link, d *wire.Decoder, n int) (all []*remoteSelection) {
	if d.Bool() {
		return nil
	}
	for range n {
		r := newRemoteSelection(l, d.Uvarint(), d.Count())
		if !d.Bad {
			all = append(all, r)
		}
	}
	return all
}

func newRemoteSelection(l *rpc.Link, id uint64, series int) *remoteSelection {
	r := &remoteSelection{link: l, id: id, total: series, inFlight: make(chan struct{}, 1)}
	r.mu.pages = map[seriesRead][]byte{}
	return r
}

// close closes the selection on the other node.
func (r *remoteSelection) close() {
	r.memory.Close()
	r.link.Start(rpc.KindClose, 0, wire.PutUvarints(nil, r.id), func([]byte, error) {})
}

// keys creates the series of the selection. d has the first page of their keys.
func (r *remoteSelection) keys(sel *model.Selection, d *wire.Decoder) error {
	if err := r.memory.Reserve(int64(r.total) * remoteSeriesBytes); err != nil {
		return withoutFailover(err)
	}
	memory := budget.Meter{Read: r.memory}
	for !d.Bad && len(sel.Series) < r.total {
		if len(d.B) == 0 {
			b, err := r.link.Call(r.ctx, rpc.KindRead, 0, wire.PutUvarints(append(wire.PutUvarints(nil, r.id), wire.ReadKeys), uint64(len(sel.Series)), 0, 0))
			if err != nil {
				return err
			}
			if d = wire.Decode(b); len(b) == 0 {
				return rpc.ErrMessage
			}
		}
		s := &remoteSeries{r: r, i: len(sel.Series), labels: d.Labels()}
		if err := memory.Add(int(s.labels.ByteSize())); err != nil {
			return withoutFailover(err)
		}
		sel.Series = append(sel.Series, s)
	}
	if d.Bad {
		return rpc.ErrMessage
	}
	return withoutFailover(memory.Flush())
}

// remoteSeriesBytes is the size of a remoteSeries and of its entries in the lists of series.
const remoteSeriesBytes = 80

// remoteSeries is a model.Series at another node.
type remoteSeries struct {
	r      *remoteSelection
	i      int
	labels labels.Labels
}

// Labels implements model.Series.
func (s *remoteSeries) Labels() labels.Labels { return s.labels }

// Read implements model.Series.
func (s *remoteSeries) Read(dst *model.Columns) error {
	floats, estimates := len(dst.T), len(dst.Estimates)
	err := s.readFilled(dst, model.Windows{}, dst.Fill.Source())
	if err == nil {
		dst.ApplyFill(floats, dst.Estimates[estimates:])
	}
	return err
}

// ReadWindows implements model.WindowedSeries. The other node reduces the samples, so it can use its
// rollups and sends only a few entries per step.
func (s *remoteSeries) ReadWindows(dst *model.Columns, w *model.Windows) error {
	if !s.r.rawOnly.Load() {
		if err := s.readFilled(dst, *w, dst.Fill); !errors.Is(err, rpc.ErrMessage) {
			return err
		}
		s.r.rawOnly.Store(true)
		dst.Reset()
	}
	return s.Read(dst)
}

// readFilled reads with a fill, or with model.FillSpread if the other node does not support that one.
func (s *remoteSeries) readFilled(dst *model.Columns, w model.Windows, fill model.Fill) error {
	if fill <= model.FillHold {
		return s.read(dst, w, fill)
	}
	if had := len(dst.T) + len(dst.Hist); !s.r.spreadOnly.Load() {
		if err := s.read(dst, w, fill); !errors.Is(err, rpc.ErrMessage) || len(dst.T)+len(dst.Hist) > had {
			return err
		}
		s.r.spreadOnly.Store(true)
	}
	return s.read(dst, w, model.FillSpread)
}

func (s *remoteSeries) read(dst *model.Columns, w model.Windows, fill model.Fill) error {
	r := s.r
	select {
	case r.inFlight <- struct{}{}:
		defer func() { <-r.inFlight }()
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
	if b := r.take(seriesRead{s.i, w, fill}); b != nil {
		d := wire.Decode(b)
		d.Page(dst, w)
		return d.End()
	}
	floats, hists := len(dst.T), len(dst.Hist)
	for {
		req := wire.PutUvarints(nil, uint64(s.i), uint64(len(dst.T)-floats), uint64(len(dst.Hist)-hists))
		answer, err := r.call(cmp.Or(dst.Context, r.ctx), wire.PutWindows(req, w, fill))
		if err != nil {
			return err
		}
		if err := r.chargeCache(len(answer.B)); err != nil {
			return err
		}
		d := wire.Decode(answer.Bytes())
		more := d.Page(dst, w)
		if err := d.End(); err != nil || answer.Bad {
			return rpc.ErrMessage
		}
		if !more {
			return r.cache(answer, seriesRead{s.i + 1, w, fill})
		}
	}
}

// chargeCache charges for a response that is about to be added to the cache. The caller must hold r.inFlight.
func (r *remoteSelection) chargeCache(response int) error {
	r.mu.Lock()
	size := max(r.maxCached, r.mu.bytes+response)
	r.mu.Unlock()
	err := r.memory.Reserve(int64(size - r.maxCached))
	if err == nil {
		r.maxCached = size
	}
	return err
}

// take removes a series from the cache and returns it, or nil.
func (r *remoteSelection) take(i seriesRead) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.mu.pages[i]
	delete(r.mu.pages, i)
	r.mu.bytes -= len(b)
	return b
}

// cache stores the complete series in the rest of a response, starting with series i.
func (r *remoteSelection) cache(d *wire.Decoder, i seriesRead) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ; len(d.B) > 0 && !d.Bad; i.series++ {
		page := d.Bytes()
		if len(page) == 0 || page[len(page)-1] != 0 {
			break // it is incomplete, and is requested when it is read
		}
		if r.mu.pages[i] == nil {
			r.mu.pages[i] = page
			r.mu.order = append(r.mu.order, i)
			r.mu.bytes += len(page)
		}
	}
	for r.mu.bytes > pageCacheBytes && len(r.mu.order) > 0 {
		old := r.mu.order[0]
		r.mu.order = r.mu.order[1:]
		r.mu.bytes -= len(r.mu.pages[old])
		delete(r.mu.pages, old)
	}
	if d.Bad {
		return rpc.ErrMessage
	}
	return nil
}
