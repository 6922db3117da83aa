package reads

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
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
	maxSelections = 1024    // maximum number of open selections for other nodes
	PageBytes     = 1 << 20 // approximate size of the keys or samples in one response
)

// server reads from the local replicas, for this node and for others.
type server struct {
	life       uint64 // of this node; see Source
	replicas   *engine.Replicas
	holdsAll   func(shards []int) bool // reports whether the local replicas of the shards serve reads
	budget     *budget.Budget
	selections *handles[*selection]
	works      *handles[*work]
	worker     atomic.Pointer[model.FragmentFunc]
	worked     prometheus.Counter // counts the fragments of other nodes
}

func newServer(life uint64, replicas *engine.Replicas, holdsAll func([]int) bool, b *budget.Budget, worked prometheus.Counter) *server {
	return &server{
		life: life, replicas: replicas, holdsAll: holdsAll, budget: b, worked: worked,
		selections: newHandles("selections", maxSelections, (*selection).close),
		works:      newHandles("query fragments", maxWorks, (*work).close),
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
	busy   sync.Mutex // one request at a time
	sel    *model.Selection
	pieces *pieceReader // nil unless the request has the limit wire.InPieces
	last   seriesRead   // the read whose result is in cols
	cols   model.Columns
	page   []byte // scratch

	memory  budget.Meter // for cols and page
	release func()       // ends this selection's use of the read
	err     error        // why the selection was closed

	cancel    context.CancelFunc // of cols.Context
	objects   bool               // allowObjects has been called
	stopTimer context.CancelFunc // nil if reads have no deadline
}

func (x *selection) close() { x.fail(errSelection) }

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
	x.sel.Close()
	x.memory.ReleaseTo(0)
	x.err, x.cols, x.page = err, model.Columns{}, nil
	x.release()
}

// handleSelect opens selections of local shards. The response has the ID and the number of series of each, followed
// by the first page of their keys.
func (l *server) handleSelect(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	life := d.Uvarint()
	shards, reqs, together := d.SelectRequests()
	if err := d.End(); err != nil {
		return nil, err
	}
	if life != 0 && life != l.life {
		return nil, wire.ErrNoReplica
	}
	ctx, read, err := l.budget.Admit(ctx, peerRequest(ctx, fmt.Sprint("select ", reqs[0].Matchers)))
	if err == nil {
		err = wire.CompileMatchers(read, reqs...)
	}
	if err != nil {
		read.Close()
		return nil, err
	}
	sel := selectAll
	var pieces *pieceReader
	if len(reqs) == 1 && reqs[0].Limit == wire.InPieces {
		pieces = &pieceReader{}
		sel = pieces.open
	}
	if reqs[0].Limited() {
		sel = func(ctx context.Context, r model.Reader, reqs []*model.SelectRequest) ([]*model.Selection, error) {
			streams, err := model.SelectStreams(ctx, r, reqs, together)
			return collect(ctx, streams, reqs, err)
		}
	}
	sels, err := selectHere(ctx, l, shards, sel, reqs)
	if err != nil {
		model.CloseAll(sels)
		read.Close()
		if tooManySeries(err) {
			return wire.PutBool(nil, true), nil
		}
		return nil, err
	}
	read.Yield()
	out, ids := wire.PutBool(nil, false), make([]uint64, len(sels))
	for i, s := range sels {
		ids[i] = rand.Uint64() | 1
		out = wire.PutUvarints(out, ids[i], uint64(len(s.Series)))
	}
	for i := 0; i < len(sels) && len(out) <= PageBytes; i++ {
		out = appendKeys(out, sels[i].Series)
	}
	return out, l.registerSelections(ctx, from, sels, ids, pieces)
}

// registerSelections opens all selections for another node, or none. It takes ownership of the read of ctx,
// which it closes with the last of them.
func (l *server) registerSelections(ctx context.Context, from *rpc.Wire, sels []*model.Selection, ids []uint64, pieces *pieceReader) (err error) {
	var open atomic.Int64
	open.Store(int64(len(sels)))
	read := budget.Of(ctx)
	for i, sel := range sels {
		x := &selection{sel: sel, pieces: pieces, last: seriesRead{series: -1}, memory: budget.Meter{Read: read}}
		x.cols.Context, x.cancel = context.WithCancel(rejectObjects(context.Background()))
		x.busy.Lock()
		stop := context.AfterFunc(ctx, func() { x.fail(evictionOr(ctx, errSelection)) })
		x.release = func() {
			if stop(); open.Add(-1) == 0 {
				read.Close()
			}
		}
		if x.busy.Unlock(); err == nil {
			err = l.selections.add(ctx, ids[i], from, x)
		}
		if err != nil {
			x.close()
		}
	}
	if err == nil && from.Ended() {
		err = errSelection
	}
	if err != nil {
		for _, id := range ids {
			l.selections.end(id, from)
		}
	}
	return err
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
		if dst = wire.PutBytes(dst, s.(model.KeyedSeries).Key()); len(dst) > PageBytes {
			break
		}
	}
	return dst
}

// handleRead returns a page of a selection's samples or keys.
func (l *server) handleRead(from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	id := d.Uvarint()
	mode, terms := d.ReadMode()
	i, at := d.Count(), wire.Offset{Floats: d.Count(), Histograms: d.Count()}
	w, fill := d.Windows()
	if err := d.End(); err != nil {
		return nil, err
	}
	x, ok := l.selections.get(id, from)
	if !ok {
		return nil, errSelection
	}
	x.busy.Lock()
	defer x.busy.Unlock()
	x.memory.Read.Yield() // The selection has not stalled.
	switch {
	case x.err != nil:
		return nil, x.err
	case mode == wire.ReadNextPiece:
		return x.nextPiece()
	case mode == wire.ReadKeys:
		return appendKeys(nil, x.sel.Series[min(i, len(x.sel.Series)):]), nil
	case mode == wire.ReadSamples:
		return x.samples(seriesRead{i, w, fill}, at)
	}
	x.allowObjects(terms)
	out, err := x.samples(seriesRead{i, w, fill}, at)
	if err != nil {
		return nil, err
	}
	return append(wire.PutObjectReads(x.cols.Context, nil), out...), nil
}

// samples encodes the series of a read from a position, followed by as many later series as fit.
func (x *selection) samples(first seriesRead, at wire.Offset) (out []byte, _ error) {
	i, w, fill := first.series, first.windows, first.fill
	// A read with windows returns little, so the decoded bytes count too. That limits the duration.
	for decoded := 0; i < len(x.sel.Series) && len(out)+decoded < PageBytes; i, at = i+1, (wire.Offset{}) {
		if err := x.load(seriesRead{i, w, fill}); err != nil {
			return nil, err
		}
		if decoded += int(x.cols.Bytes); at.Floats > len(x.cols.T) || at.Histograms > len(x.cols.Hist) {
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
	s := x.sel.Series[read.series]
	if windowed, ok := s.(model.WindowedSeries); ok && read.windows != (model.Windows{}) {
		w := read.windows
		w.Counted = true // the query may have a sample limit
		err = windowed.ReadWindows(&x.cols, &w)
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
	life, what, name := d.Uvarint(), d.Uvarint(), string(d.Bytes())
	shards, req := d.SelectRequest()
	if err := d.End(); err != nil {
		return nil, err
	}
	if life != 0 && life != l.life || !l.holdsAll(shards) {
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
		list, err = r.LabelValues(ctx, name, req)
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
func selectHere[S interface{ Close() }](ctx context.Context, l *server, shards []int, sel selectFunc[S], reqs []*model.SelectRequest) ([]S, error) {
	if !l.holdsAll(shards) {
		return nil, wire.ErrNoReplica
	}
	sels, err := sel(ctx, l.replicas.ReaderOf(layoutOf(ctx), shards), reqs)
	if err == nil && !l.holdsAll(shards) {
		closeAll(sels)
		return nil, wire.ErrNoReplica
	}
	return sels, err
}

// selectFunc is model.SelectSharded, or SelectAll of a reader.
type selectFunc[S any] func(context.Context, model.Reader, []*model.SelectRequest) ([]S, error)

func selectAll(ctx context.Context, r model.Reader, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	return r.SelectAll(ctx, reqs)
}

func closeAll[S interface{ Close() }](sels []S) {
	for _, s := range sels {
		s.Close()
	}
}
