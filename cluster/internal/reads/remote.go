package reads

import (
	"bytes"
	"cmp"
	"context"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// A remote selection caches the series that arrive together with a requested one. These are the bounds for the size of
// that cache, and the inverse of the share of a read's memory that the caches for all shards use together.
const (
	minPageCacheBytes = 2 * PageBytes
	maxPageCacheBytes = 16 << 20
	pageCacheShare    = 16
)

// The queries of rpc.KindNames.
const (
	queryNames = iota
	queryValues
	queryExemplars
)

// remoteSelection is the client side of a selection on another node. Pieces and samples are fetched on demand, in pages.
type remoteSelection struct {
	cursor remoteCursor
	ctx    context.Context
	stream model.Stream
	// memory is the part of the read that pays for the series and for the largest size of mu.pages.
	memory *budget.Read

	// These belong to the goroutine that uses the stream.
	piece       int // the latest one, or -1 if loading it has failed
	total       int // series in that piece
	series      []model.Series
	seriesMeter budget.Meter
	keptBytes   int64 // the part of seriesMeter for the earlier pieces that the caller has kept

	inFlight  chan struct{} // holds a token while a request for samples is in flight
	objects   bool          // reads use mode ReadObjects; guarded by inFlight
	maxCached int           // guarded by inFlight
	largest   int           // bytes of the largest decoded series; guarded by inFlight
	cacheSize int           // the limit of mu.bytes
	mu        struct {
		sync.Mutex
		pages map[seriesRead][]byte // complete series that have not been read yet
		order []seriesRead
		bytes int
	}
}

// seriesRead identifies the result of reading one series of a selection.
type seriesRead struct {
	piece, series int
	windows       model.Windows // zero: all samples
	fill          model.Fill
}

func newRemoteSelection(c remoteCursor, total int, stream model.Stream) *remoteSelection {
	r := &remoteSelection{cursor: c, total: total, stream: stream, inFlight: make(chan struct{}, 1)}
	r.mu.pages = map[seriesRead][]byte{}
	return r
}

// streamsAt is model.Reader.SelectStreams for shards on another node. It loads the first piece of each stream.
func (svc *Service) streamsAt(ctx context.Context, at Source, shards []int, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	s := &wire.Select{Requests: reqs, Whole: opts.Whole, Together: opts.Together}
	all, d, err := svc.openRemoteSelections(ctx, at, shards, s)
	if err != nil {
		return nil, err
	}
	if all == nil && !d.Bad {
		return nil, model.TooManySeries(s.Requests[0].MaxSeries)
	}
	perShard := budget.Of(ctx).Remaining() / pageCacheShare / int64(max(1, layoutOf(ctx).Shards*len(s.Requests)))
	out := make([]*model.Stream, len(all))
	for i, r := range all {
		r.cacheSize = int(min(max(perShard*int64(len(shards)), minPageCacheBytes), maxPageCacheBytes))
		out[i] = r.start(ctx)
	}
	for _, r := range all {
		if err = r.loadKeys(0, d); err != nil {
			break
		}
	}
	if err == nil {
		err = d.End()
	}
	if err != nil {
		model.CloseStreams(out)
		return nil, err
	}
	return out, nil
}

// openRemoteSelections returns the selections, or nil if they have too many series. The caller must close them, even if the
// decoder has failed. It has the first page of their keys.
func (svc *Service) openRemoteSelections(ctx context.Context, at Source, shards []int, s *wire.Select) (all []*remoteSelection, _ *wire.Decoder, _ error) {
	stream, d, err := svc.openStream(ctx, at, rpc.KindOpenSelect, shards, wire.PutSelectBody(s))
	if err != nil || d.Bool() {
		return nil, d, err
	}
	for i := range s.Requests {
		all = append(all, newRemoteSelection(remoteCursor{stream, uint64(i)}, d.Count(), d.Stream()))
	}
	return all, d, nil
}

// start returns the stream of the selection, which is closed with that stream or when ctx ends.
func (r *remoteSelection) start(ctx context.Context) *model.Stream {
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithCancel(ctx)
	_, r.memory = budget.Part(ctx)
	r.seriesMeter.Read = r.memory
	context.AfterFunc(r.ctx, r.close)
	r.stream.Piece = r.loadPiece
	r.stream.Release = func() {
		cancel()
		r.memory.Close()
	}
	return &r.stream
}

// close closes the selection on the other node.
func (r *remoteSelection) close() {
	r.memory.Close()
	r.cursor.close()
}

// loadPiece implements model.Stream.Piece.
func (r *remoteSelection) loadPiece(ctx context.Context, piece int) ([]model.Series, error) {
	if piece == r.piece {
		return r.series, nil
	}
	if model.KeepsPieces(ctx) {
		r.keptBytes = r.seriesMeter.Bytes()
	}
	r.seriesMeter.ReleaseTo(r.keptBytes)
	r.piece = -1
	r.series = nil
	r.dropPages()
	b, err := r.callForKeys(wire.ReadPiece, piece, 0)
	if err != nil {
		return nil, err
	}
	d := wire.Decode(b)
	r.total = d.Count()
	if err := cmp.Or(r.loadKeys(piece, d), d.End()); err != nil {
		return nil, err
	}
	return r.series, nil
}

func (r *remoteSelection) callForKeys(mode byte, piece, from int) ([]byte, error) {
	return r.cursor.next(r.ctx, piece, wire.PutUvarints([]byte{mode}, uint64(from), 0, 0))
}

// loadKeys creates the r.total series of a piece. d has the first page of their keys.
func (r *remoteSelection) loadKeys(piece int, d *wire.Decoder) error {
	for !d.Bad && len(r.series) < r.total {
		if len(d.B) == 0 {
			b, err := r.callForKeys(wire.ReadKeys, piece, len(r.series))
			if err != nil {
				return err
			}
			d = wire.Decode(b)
		}
		key := d.Key()
		if err := r.seriesMeter.Add(remoteSeriesBytes + len(key)); err != nil {
			return withoutFailover(err)
		}
		// The key is copied, because a query that retains it would otherwise retain the whole response.
		r.series = append(r.series, &remoteSeries{r: r, piece: piece, i: len(r.series), key: bytes.Clone(key)})
	}
	if d.Bad {
		return rpc.ErrMessage
	}
	r.piece = piece
	return withoutFailover(r.seriesMeter.Flush())
}

// remoteSeriesBytes is the size of a remoteSeries and of its entries in the lists of series.
const remoteSeriesBytes = 96

// remoteSeries is a model.Series at another node.
type remoteSeries struct {
	r        *remoteSelection
	piece, i int
	key      []byte
}

// Labels implements model.Series.
func (s *remoteSeries) Labels() labels.Labels { return model.KeyLabels(s.key) }

// Key implements model.Series.
func (s *remoteSeries) Key() []byte { return s.key }

// KeyCursor implements model.Series.
func (s *remoteSeries) KeyCursor() model.KeyCursor { return model.NewKeyCursor(s.key) }

// Fingerprint implements model.Series.
func (s *remoteSeries) Fingerprint() uint64 { return model.Fingerprint(s.key) }

// Read implements model.Series.
func (s *remoteSeries) Read(dst *model.Columns) error {
	floats, estimates := len(dst.T), len(dst.Estimates)
	err := s.read(dst, model.Windows{}, dst.Fill.Source())
	if err == nil {
		dst.ApplyFill(floats, dst.Estimates[estimates:])
	}
	return err
}

// ReadWindows implements model.Series. The other node reduces the samples, so it can use its
// rollups and sends only a few entries per step.
func (s *remoteSeries) ReadWindows(dst *model.Columns, w *model.Windows) error {
	return s.read(dst, *w, dst.Fill)
}

func (s *remoteSeries) read(dst *model.Columns, w model.Windows, fill model.Fill) error {
	r := s.r
	grant := budget.Meter{Worker: budget.WorkerOf(cmp.Or(dst.Context, r.ctx))}
	defer grant.ReleaseTo(0)
	if err := r.beginRead(&grant); err != nil {
		return err
	}
	defer r.endRead(dst)

	if b := r.take(seriesRead{s.piece, s.i, w, fill}); b != nil {
		d := wire.Decode(b)
		d.Page(dst, w)
		return d.End()
	}
	floats, hists := len(dst.T), len(dst.Hist)
	for {
		req := wire.PutUvarints(nil, uint64(s.i), uint64(len(dst.T)-floats), uint64(len(dst.Hist)-hists))
		answer, err := r.call(cmp.Or(dst.Context, r.ctx), s.piece, wire.PutWindows(req, w, fill))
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
			return r.cache(answer, seriesRead{s.piece, s.i + 1, w, fill})
		}
	}
}

// beginRead takes r.inFlight, once the worker of grant may use the memory of the largest series so far. The caller charges
// a series only after it has been decoded, so every worker could otherwise hold one before the first is suspended.
func (r *remoteSelection) beginRead(grant *budget.Meter) error {
	for {
		select {
		case r.inFlight <- struct{}{}:
		case <-r.ctx.Done():
			return context.Cause(r.ctx)
		}
		largest := r.largest
		if int64(largest) <= grant.Bytes() {
			return nil
		}

		<-r.inFlight // A suspended worker must not block the others.
		if err := grant.GrowTo(largest); err != nil {
			return err
		}
	}
}

// endRead records the size of a series, and releases r.inFlight.
func (r *remoteSelection) endRead(series *model.Columns) {
	size := 8 * (len(series.T) + len(series.V) + len(series.ST))
	if n := len(series.Hist); n > 0 {
		size += n * series.Hist[n-1].Size()
	}
	r.largest = max(r.largest, size)
	<-r.inFlight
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

// dropPages empties the cache.
func (r *remoteSelection) dropPages() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.mu.pages)
	r.mu.order = nil
	r.mu.bytes = 0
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
	for r.mu.bytes > r.cacheSize && len(r.mu.order) > 0 {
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
