package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	maxSelections = 1024    // of other nodes, open here
	pieceBytes    = 1 << 20 // of keys or samples in one answer, roughly
)

// localReads reads from the replicas here, for this node and for the others.
type localReads struct {
	life       uint64 // of this node; see synced
	replicas   *engine.Replicas
	holdsAll   func(shards []int) bool // tells whether reads of shards are answered here
	selections *peerHandles[*selection]
	works      *peerHandles[*work]
	worker     atomic.Pointer[model.FragmentFunc]
	worked     prometheus.Counter // requests of other nodes
}

func newLocalReads(life uint64, replicas *engine.Replicas, holdsAll func([]int) bool, worked prometheus.Counter) *localReads {
	return &localReads{
		life: life, replicas: replicas, holdsAll: holdsAll, worked: worked,
		selections: newPeerHandles("selections", maxSelections, (*selection).close),
		works:      newPeerHandles("query fragments", maxWorks, (*work).close),
	}
}

// selection is one that another node has open here.
type selection struct {
	busy  sync.Mutex // one request at a time
	sel   *model.Selection
	last  seriesRead // the read whose result is in cols
	cols  model.Columns
	piece []byte // scratch

	cancel    context.CancelFunc // of cols.Context
	objects   bool               // allowObjects has been called
	stopTimer context.CancelFunc // nil if reads have no deadline
}

func (x *selection) close() {
	x.cancel()
	x.busy.Lock()
	defer x.busy.Unlock()
	if x.stopTimer != nil {
		x.stopTimer()
	}
	x.sel.Close()
}

// answerSelect opens selections over shards that lie here: of each its number and how many
// series it has, then the keys of the first series, of one selection after another.
func (l *localReads) answerSelect(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
	d := decode(data)
	life := d.Uvarint()
	shards, reqs := d.selectRequests()
	if err := d.end(); err != nil {
		return nil, err
	}
	if life != 0 && life != l.life {
		return nil, errNoReplica
	}
	sels, err := selectHere(ctx, l, shards, selectAll, reqs)
	var over *model.LimitError
	if errors.As(err, &over) {
		return putBool(nil, true), nil
	}
	if err != nil {
		return nil, err
	}
	open, ids, err := l.lendSelections(from, sels)
	if err != nil {
		return nil, err
	}
	out := putBool(nil, false)
	for i, x := range open {
		out = putUvarints(out, ids[i], uint64(len(x.sel.Series)))
	}
	for _, x := range open {
		if out = x.keys(out, 0, pieceBytes); len(out) > pieceBytes {
			break
		}
	}
	return out, nil
}

// lendSelections makes selections ones that another node has open here, all or none.
func (l *localReads) lendSelections(from *rpc.Wire, sels []*model.Selection) (open []*selection, ids []uint64, err error) {
	for i, sel := range sels {
		x, id := &selection{sel: sel, last: seriesRead{series: -1}}, rand.Uint64()|1
		x.cols.Context, x.cancel = context.WithCancel(refuseObjects(context.Background()))
		if err = l.selections.add(id, from, x); err != nil {
			x.cancel()
			model.CloseAll(sels[i:])
			break
		}
		open, ids = append(open, x), append(ids, id)
	}
	if err == nil && from.Ended() {
		err = errSelection
	}
	if err != nil {
		for _, id := range ids {
			l.selections.end(id, from)
		}
		return nil, nil, err
	}
	return open, ids, nil
}

// keys appends the keys of series from a number on, until dst is longer than some bytes.
func (x *selection) keys(dst []byte, from, end int) []byte {
	for _, s := range x.sel.Series[min(from, len(x.sel.Series)):] {
		if dst = putBytes(dst, model.AppendKey(nil, s.Labels())); len(dst) > end {
			break
		}
	}
	return dst
}

// answerRead gives samples of a selection: those of a series from a place on, and of
// the series behind it as there is room; or, asked for keys, more of them.
func (l *localReads) answerRead(from *rpc.Wire, data []byte) ([]byte, error) {
	d := decode(data)
	id := d.Uvarint()
	mode, terms := d.readMode()
	i, at := d.count(), pieceOf{d.count(), d.count()}
	w, fill := d.windows()
	if err := d.end(); err != nil {
		return nil, err
	}
	x, ok := l.selections.get(id, from)
	if !ok {
		return nil, errSelection
	}
	x.busy.Lock()
	defer x.busy.Unlock()
	switch mode {
	case readKeys:
		return x.keys(nil, i, pieceBytes), nil
	case readSamples:
		return x.samples(seriesRead{i, w, fill}, at)
	}
	x.allowObjects(terms)
	out, err := x.samples(seriesRead{i, w, fill}, at)
	if err != nil {
		return nil, err
	}
	return append(putObjectReads(x.cols.Context, nil), out...), nil
}

// samples encodes the series of a read from a position, followed by as many later series as fit.
func (x *selection) samples(first seriesRead, at pieceOf) (out []byte, _ error) {
	i, w, fill := first.series, first.windows, first.fill
	// A read with windows returns little, so the decoded bytes count too. That limits the duration.
	for decoded := 0; i < len(x.sel.Series) && len(out)+decoded < pieceBytes; i, at = i+1, (pieceOf{}) {
		if err := x.load(seriesRead{i, w, fill}); err != nil {
			return nil, err
		}
		if decoded += int(x.cols.Bytes); at.floats > len(x.cols.T) || at.hists > len(x.cols.Hist) {
			return nil, rpc.ErrMessage
		}
		piece, next, more := putColumns(x.piece[:0], &x.cols, at, pieceBytes-len(out))
		if w != (model.Windows{}) {
			piece = slices.Insert(piece, 0, putWindowCounts(nil, &x.cols, at, next)...)
		}
		x.piece, out = piece, putBytes(out, piece)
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
		err = windowed.ReadWindows(&x.cols, &read.windows)
	} else {
		err = s.Read(&x.cols)
	}
	if err == nil {
		x.last = read
	}
	return err
}

// answerNames answers for labels and exemplars of shards that lie here.
func (l *localReads) answerNames(ctx context.Context, data []byte) ([]byte, error) {
	d := decode(data)
	life, what, name := d.Uvarint(), d.Uvarint(), string(d.Bytes())
	shards, req := d.selectRequest()
	if err := d.end(); err != nil {
		return nil, err
	}
	if life != 0 && life != l.life || !l.holdsAll(shards) {
		return nil, errNoReplica
	}
	r := l.replicas.ReaderOf(layoutOf(ctx), shards)
	var out []byte
	var err error
	var list []string
	switch what {
	case askNames:
		list, err = r.LabelNames(ctx, req)
		out = putStrings(nil, list)
	case askValues:
		list, err = r.LabelValues(ctx, name, req)
		out = putStrings(nil, list)
	default:
		var exs []model.SeriesExemplars
		exs, err = r.Exemplars(ctx, req)
		out = putExemplars(nil, exs)
	}
	if err == nil && !l.holdsAll(shards) { // it may have been wiped meanwhile
		err = errNoReplica
	}
	if err == nil && len(out) > rpc.MaxMessage {
		err = fmt.Errorf("%w: the response is too large to send between nodes (%d bytes)", model.ErrLimit, len(out))
	}
	return out, err
}

// selectHere selects from replicas here, which must still be ones when it is done.
func selectHere[S interface{ Close() }](ctx context.Context, l *localReads, shards []int, sel selectFunc[S], reqs []*model.SelectRequest) ([]S, error) {
	if !l.holdsAll(shards) {
		return nil, errNoReplica
	}
	sels, err := sel(ctx, l.replicas.ReaderOf(layoutOf(ctx), shards), reqs)
	if err == nil && !l.holdsAll(shards) {
		closeAll(sels)
		return nil, errNoReplica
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
