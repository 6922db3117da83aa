package reads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Limits of the reads for other nodes.
const (
	maxStreams = 1024    // maximum number of open read streams
	PageBytes  = 1 << 20 // approximate size of a page
)

// server reads from the local replicas, for this node and for others.
type server struct {
	life     uint64 // of this node; see Source
	replicas *engine.Replicas
	holdsAll func(shards []int) bool // reports whether the local replicas of the shards serve reads
	budget   *budget.Budget
	streams  *handles[*stream]
	works    *handles[*work]
	worker   atomic.Pointer[model.FragmentFunc]
	worked   prometheus.Counter // counts the fragments of other nodes
}

func newServer(life uint64, replicas *engine.Replicas, holdsAll func([]int) bool, b *budget.Budget, worked prometheus.Counter) *server {
	return &server{
		life: life, replicas: replicas, holdsAll: holdsAll, budget: b, worked: worked,
		streams: newHandles("reads", maxStreams, (*stream).close),
		works:   newHandles("backup flushes", maxWorks, (*work).close),
	}
}

// peerKey is the context key for the name of the node that sent a request.
type peerKey struct{}

// peerRequest describes a read for the node that sent the request of ctx. Such a read never waits for
// another node, so nodes cannot wait for each other's slots. Rules do wait for other nodes, but only one
// node evaluates them.
func peerRequest(ctx context.Context, what string) budget.Request {
	node, _ := ctx.Value(peerKey{}).(string)
	if rpc.IsRule(ctx) {
		return budget.Request{Class: budget.Rule, Client: node, What: what}
	}
	return budget.Request{Class: budget.Peer, Client: node, What: what}
}

// selection is a selection that another node has opened.
type selection struct {
	busy   sync.Mutex      // one request at a time
	ctx    context.Context // of the read, which is charged for the pieces
	stream *model.Stream
	piece  int            // the one that the latest request was for, or -1 if loading it has failed
	series []model.Series // of that piece
	last   seriesRead     // the read whose result is in cols
	cols   model.Columns
	page   []byte // scratch

	memory  budget.Meter // for cols and page
	release func()       // ends this selection's use of the read
	err     error        // why the selection was closed

	cancel    context.CancelFunc // of cols.Context
	objects   bool               // allowObjects has been called
	stopTimer context.CancelFunc // nil if reads have no deadline
}

func (x *selection) close() { x.fail(errClosed) }

// fail releases the selection. Later requests for it fail with err.
func (x *selection) fail(err error) {
	x.cancel()
	x.busy.Lock()
	defer x.busy.Unlock()
	if x.err != nil {
		return
	}
	if x.stopTimer != nil {
		x.stopTimer()
	}
	x.stream.Close()
	x.series = nil
	x.memory.ReleaseTo(0)
	x.err = err
	x.cols = model.Columns{}
	x.page = nil
	x.release()
}

// turnTo loads a piece in place of the current one.
func (x *selection) turnTo(piece int) (err error) {
	if piece >= x.stream.Pieces {
		return rpc.ErrMessage
	}
	if piece == x.piece {
		return nil
	}
	x.piece = -1
	x.series = nil // they can be collected while the next piece is made
	if x.series, err = x.stream.Piece(x.ctx, piece); err == nil {
		x.piece = piece
	}
	return err
}

// openSelect is the openFunc for rpc.KindOpenSelect. It returns no cursors if the selections would have too many series.
func (l *server) openSelect(ctx context.Context, o *wire.Open) ([]byte, []cursor, error) {
	d := wire.Decode(o.Body)
	s := d.SelectBody()
	if err := d.End(); err != nil {
		return nil, nil, err
	}

	ctx, read, err := l.budget.Admit(ctx, peerRequest(ctx, fmt.Sprint("select ", s.Requests[0].Matchers)))
	if err != nil {
		return nil, nil, err
	}
	sels, err := l.loadSelections(ctx, o.Shards, s)
	if err != nil {
		read.Close()
		if tooManySeries(err) {
			return wire.PutBool(nil, true), nil, nil
		}
		return nil, nil, err
	}
	read.Yield()

	page := wire.PutBool(nil, false)
	cursors := make([]cursor, len(sels))
	for i, x := range sels {
		cursors[i] = x
		page = wire.PutStream(wire.PutUvarints(page, uint64(len(x.series))), x.stream)
	}
	for i := 0; i < len(sels) && len(page) <= PageBytes; i++ {
		page = appendKeys(page, sels[i].series)
	}
	bindToRead(ctx, sels)
	return page, cursors, nil
}

// loadSelections returns a selection for each request, with its first piece.
func (l *server) loadSelections(ctx context.Context, shards []int, s *wire.Select) ([]*selection, error) {
	if err := wire.CompileMatchers(budget.Of(ctx), s.Requests...); err != nil {
		return nil, err
	}
	streams, err := l.selectHere(ctx, shards, s.Requests, model.StreamOptions{Whole: s.Whole, Together: s.Together})
	if err != nil {
		return nil, err
	}
	sels := make([]*selection, len(streams))
	for i, stream := range streams {
		sels[i] = &selection{ctx: ctx, stream: stream, piece: -1, last: seriesRead{series: -1}, memory: budget.Meter{Read: budget.Of(ctx)}}
		if err := sels[i].turnTo(0); err != nil {
			model.CloseStreams(streams)
			return nil, err
		}
	}
	return sels, nil
}

// bindToRead makes the selections fail when ctx ends, and closes the read of ctx with the last of them.
func bindToRead(ctx context.Context, sels []*selection) {
	var open atomic.Int64
	open.Store(int64(len(sels)))
	for _, x := range sels {
		x.cols.Context, x.cancel = context.WithCancel(rejectObjects(context.Background()))
		x.busy.Lock()
		stop := context.AfterFunc(ctx, func() { x.fail(evictionOr(ctx, errClosed)) })
		x.release = func() {
			stop()
			if open.Add(-1) == 0 {
				budget.Of(ctx).Close()
			}
		}
		x.busy.Unlock()
	}
}

// tooManySeries reports whether err is about a request's MaxSeries, for which responses have a flag.
func tooManySeries(err error) bool {
	limit, ok := errors.AsType[*model.LimitError](err)
	return ok && limit.What == "series"
}

// evictionOr returns the cause of ctx if the budget has evicted its read, and otherwise err.
func evictionOr(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, model.ErrOverloaded) {
		return cause
	}
	return err
}

// appendKeys appends the keys of series until dst is longer than PageBytes.
func appendKeys(dst []byte, series []model.Series) []byte {
	for _, s := range series {
		if dst = wire.PutBytes(dst, s.Key()); len(dst) > PageBytes {
			break
		}
	}
	return dst
}

// next implements cursor. It returns a page of samples or keys.
func (x *selection) next(piece int, d *wire.Decoder) ([]byte, error) {
	mode, terms := d.ReadMode()
	i, at := d.Count(), wire.Offset{Floats: d.Count(), Histograms: d.Count()}
	w, fill := d.Windows()
	if err := d.End(); err != nil {
		return nil, err
	}
	x.busy.Lock()
	defer x.busy.Unlock()
	x.memory.Read.Yield() // The selection has not stalled.
	if x.err != nil {
		return nil, x.err
	}
	if err := x.turnTo(piece); err != nil {
		return nil, evictionOr(x.ctx, err)
	}
	switch mode {
	case wire.ReadPiece:
		return appendKeys(wire.PutUvarints(nil, uint64(len(x.series))), x.series), nil
	case wire.ReadKeys:
		return appendKeys(nil, x.series[min(i, len(x.series)):]), nil
	case wire.ReadSamples:
		return x.samples(seriesRead{piece, i, w, fill}, at)
	}
	x.allowObjects(terms)
	out, err := x.samples(seriesRead{piece, i, w, fill}, at)
	if err != nil {
		return nil, err
	}
	return append(wire.PutObjectReads(x.cols.Context, nil), out...), nil
}

// samples encodes the series of a read from a position, followed by as many later series as fit.
func (x *selection) samples(first seriesRead, at wire.Offset) (out []byte, _ error) {
	i, w, fill := first.series, first.windows, first.fill
	// A read with windows returns little, so the decoded bytes count too. That limits the duration.
	for decoded := 0; i < len(x.series) && len(out)+decoded < PageBytes; i, at = i+1, (wire.Offset{}) {
		if err := x.load(seriesRead{first.piece, i, w, fill}); err != nil {
			return nil, err
		}
		decoded += int(x.cols.Bytes)
		if at.Floats > len(x.cols.T) || at.Histograms > len(x.cols.Hist) {
			return nil, rpc.ErrMessage
		}
		page, next, more := wire.PutColumns(x.page[:0], &x.cols, at, PageBytes-len(out))
		if w != (model.Windows{}) {
			page = slices.Insert(page, 0, wire.PutWindowCounts(nil, &x.cols, at, next)...)
		}
		x.page, out = page, wire.PutBytes(out, page)
		if more {
			break
		}
	}
	return out, nil
}

// load reads a series into x.cols, unless it is already there.
func (x *selection) load(read seriesRead) (err error) {
	if x.last == read {
		return nil
	}
	x.cols.Reset()
	x.last.series, x.cols.Fill = -1, read.fill
	s := x.series[read.series]
	if read.windows != (model.Windows{}) {
		w := read.windows
		w.Counted = true // the query may have a sample limit
		err = s.ReadWindows(&x.cols, &w)
	} else {
		err = s.Read(&x.cols)
	}
	// The encoded page is in x.page and in the response.
	size := 8*(cap(x.cols.T)+cap(x.cols.V)+cap(x.cols.ST)) + 2*cap(x.page)
	for i := range x.cols.Hist {
		size += x.cols.Hist[i].Size()
	}
	if err == nil {
		err = x.memory.GrowTo(size)
	}
	if err == nil {
		x.last = read
	}
	return err
}

// handleNames returns the label names, label values or exemplars of local shards.
func (l *server) handleNames(ctx context.Context, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	m := d.Names()
	if err := d.End(); err != nil {
		return nil, err
	}

	what, shards, req := m.Query, m.Shards, m.Request
	if m.Life != 0 && m.Life != l.life || !l.holdsAll(shards) {
		return nil, wire.ErrNoReplica
	}
	ctx, read, err := l.budget.Admit(ctx, peerRequest(ctx, fmt.Sprint("labels or exemplars of ", req.Matchers)))
	if err != nil {
		return nil, err
	}
	defer read.Close()
	if err := wire.CompileMatchers(read, req); err != nil {
		return nil, err
	}
	r := l.replicas.ReaderOf(layoutOf(ctx), shards)
	var out []byte
	var list []string
	var exs []model.SeriesExemplars
	switch what {
	case queryNames:
		list, err = r.LabelNames(ctx, req)
	case queryValues:
		list, err = r.LabelValues(ctx, m.Label, req)
	default:
		exs, err = r.Exemplars(ctx, req)
	}
	if err == nil {
		err = read.Reserve(read.Bytes() / 2) // for the response
	}
	if err != nil {
		return nil, err
	}
	if out = wire.PutStrings(nil, list); what > queryValues {
		out = wire.PutExemplars(nil, exs)
	}
	if !l.holdsAll(shards) { // it may have been wiped meanwhile
		err = wire.ErrNoReplica
	}
	if err == nil && len(out) > rpc.MaxMessage {
		err = fmt.Errorf("%w: the response is too large to send between nodes (%d bytes)", model.ErrLimit, len(out))
	}
	return out, err
}

// selectHere selects from local replicas. It fails if one of them has become unusable meanwhile.
func (l *server) selectHere(ctx context.Context, shards []int, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	if !l.holdsAll(shards) {
		return nil, wire.ErrNoReplica
	}

	streams, err := l.replicas.ReaderOf(layoutOf(ctx), shards).SelectStreams(ctx, reqs, opts)
	if err == nil && !l.holdsAll(shards) { // A replica that was wiped before the snapshot would look empty.
		model.CloseStreams(streams)
		return nil, wire.ErrNoReplica
	}
	return streams, err
}
