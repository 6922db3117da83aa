package cluster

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

// pieceCache bounds what a selection at another node keeps here of series that came in
// one piece with those that were asked for, in bytes.
const pieceCache = 16 << 20

// What KindNames asks for.
const (
	askNames = iota
	askValues
	askExemplars
)

// remoteSelection is the client's end of a selection at another node. Samples come when
// they are read, in pieces.
type remoteSelection struct {
	link   *rpc.Link
	ctx    context.Context
	cancel context.CancelFunc
	id     uint64
	total  int           // series
	asking chan struct{} // holds a token while a request is under way
	// rawOnly is set once the node has rejected a read with windows, because it runs an older version.
	rawOnly atomic.Bool
	// spreadOnly is set once the node has rejected a fill after model.FillHold, for the same reason.
	spreadOnly atomic.Bool
	objects    bool // reads use mode ReadObjects; guarded by asking
	mu         struct {
		sync.Mutex
		pieces map[seriesRead][]byte // complete series that have not been read yet
		order  []seriesRead
		bytes  int
	}
	// memory is the part of the read that pays for the series and for the largest size of mu.pieces.
	memory    *budget.Read
	maxCached int // guarded by asking
}

// seriesRead identifies the result of reading one series of a selection.
type seriesRead struct {
	series  int
	windows model.Windows // zero: all samples
	fill    model.Fill
}

// selectAt opens selections of shards at a node, which sees them at one instant. One of an
// earlier version can't, and is asked for one after another.
func (n *Node) selectAt(ctx context.Context, at synced, shards []int, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	b := n.peers.Bulk(at.name)
	out, err := openSelections(ctx, b, at.life, shards, reqs)
	if len(reqs) == 1 || !errors.Is(err, rpc.ErrMessage) {
		return out, err
	}
	for i := range reqs {
		one, err := openSelections(ctx, b, at.life, shards, reqs[i:i+1])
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
	late := func(b []byte, err error) { // nobody waits for it any more
		if err == nil {
			for _, r := range openedSelections(l, wire.Decode(b), len(reqs)) {
				r.close()
			}
		}
	}
	b, err := l.CallFor(ctx, nil, late, rpc.KindSelect, splitsOf(layoutOf(ctx)), wire.PutSelect(wire.PutUvarints(nil, life), shards, reqs...))
	if err != nil {
		return nil, err
	}
	d := wire.Decode(b)
	all := openedSelections(l, d, len(reqs))
	if d.Bad {
		return nil, rpc.ErrMessage
	}
	if all == nil {
		return nil, model.TooManySeries(reqs[0].MaxSeries)
	}
	out := make([]*model.Selection, len(all))
	for i, r := range all {
		r.ctx, r.cancel = context.WithCancel(ctx)
		_, r.memory = budget.Part(ctx)
		context.AfterFunc(r.ctx, r.close) // after Release, or when the reader has left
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

// openedSelections decodes which selections an answer of KindSelect has opened; none if they have
// too many series.
func openedSelections(l *rpc.Link, d *wire.Decoder, n int) (all []*remoteSelection) {
	if d.Bool() {
		return nil
	}
	for range n {
		r := &remoteSelection{link: l, id: d.Uvarint(), total: d.Count(), asking: make(chan struct{}, 1)}
		if r.mu.pieces = map[seriesRead][]byte{}; !d.Bad {
			all = append(all, r)
		}
	}
	return all
}

// close ends the other end's selection.
func (r *remoteSelection) close() {
	r.memory.Close()
	r.link.Start(rpc.KindClose, 0, wire.PutUvarints(nil, r.id), func([]byte, error) {})
}

// keys makes the selection's series, whose keys come in pieces, the first from d.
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
	case r.asking <- struct{}{}:
		defer func() { <-r.asking }()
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
			return r.keep(answer, seriesRead{s.i + 1, w, fill})
		}
	}
}

// chargeCache charges for a response that is about to be added to the cache. The caller must hold r.asking.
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

// take hands out a series that came with another.
func (r *remoteSelection) take(i seriesRead) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.mu.pieces[i]
	delete(r.mu.pieces, i)
	r.mu.bytes -= len(b)
	return b
}

// keep puts aside the whole series, from a number on, that the rest of an answer holds.
func (r *remoteSelection) keep(d *wire.Decoder, i seriesRead) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ; len(d.B) > 0 && !d.Bad; i.series++ {
		piece := d.Bytes()
		if len(piece) == 0 || piece[len(piece)-1] != 0 {
			break // it goes on in another, and is asked for when it is read
		}
		if r.mu.pieces[i] == nil {
			r.mu.pieces[i] = piece
			r.mu.order = append(r.mu.order, i)
			r.mu.bytes += len(piece)
		}
	}
	for r.mu.bytes > pieceCache && len(r.mu.order) > 0 {
		old := r.mu.order[0]
		r.mu.order = r.mu.order[1:]
		r.mu.bytes -= len(r.mu.pieces[old])
		delete(r.mu.pieces, old)
	}
	if d.Bad {
		return rpc.ErrMessage
	}
	return nil
}
