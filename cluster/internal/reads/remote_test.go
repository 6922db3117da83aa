package reads

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// asked is the other end of a link.
type asked struct {
	svc  *Service
	peer *rpc.Wire // the connection of n1 on which the first request arrives
	once sync.Once // sets peer
	got  chan rpc.Message
}

// Listen implements Network.
func (*asked) Listen(string) (net.Listener, error) { return nil, net.ErrClosed }

// Dial implements Network. What is asked for signs of life is answered, the rest got.
func (x *asked) Dial(context.Context, string, string) (net.Conn, error) {
	a, b := net.Pipe()
	w := rpc.NewWire(b, &rpc.Buffers{})
	go func() { _ = w.Write() }()
	go func() {
		_ = w.Read(func(m *rpc.Message) {
			if m.Kind == rpc.KindHello {
				w.Answer(&rpc.Message{Kind: rpc.KindAnswer, ID: m.ID})
				return
			}
			x.once.Do(func() { x.peer = w })
			x.got <- *m
		})
		w.Close()
	}()
	return a, nil
}

func newAsked(t *testing.T) *asked {
	x := &asked{got: make(chan rpc.Message, 2)}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	x.svc = &Service{opts: Options{Peers: peers.NewPool(ctx, &wg, "n2", &rpc.LinkOptions{
		Network: x, Buffers: &rpc.Buffers{}, Logger: slog.New(slog.DiscardHandler), Errors: remoteErrors,
		Addresses: func(string) []string { return []string{"n1:1"} },
		Greet:     func(net.Conn, string) error { return nil },
	}, nil)}}
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
	return x
}

// selectTwo opens two selections.
func (x *asked) selectTwo(ctx context.Context) <-chan error {
	ended := make(chan error, 1)
	go func() {
		reqs := []*model.SelectRequest{everything(), everything()}
		streams, err := x.svc.streamsAt(ctx, Source{Node: "n1"}, []int{0}, reqs, model.StreamOptions{Whole: true})
		model.CloseStreams(streams)
		ended <- err
	}()
	return ended
}

// A stream is closed if the caller stops waiting for its first page.
func TestCanceledSelectClosesStream(t *testing.T) {
	x := newAsked(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := x.selectTwo(ctx)
	open := <-x.got
	require.Equal(t, rpc.KindOpenSelect, open.Kind, "the node has not reported a protocol version")
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
	end := <-x.got
	require.Equal(t, rpc.KindEnd, end.Kind)
	require.Equal(t, wire.PutUvarints(nil, wire.Decode(open.Data).Open().ID), end.Data)
}

// The cursors of a stream are closed if its first page has trailing bytes.
func TestMalformedPageClosesCursors(t *testing.T) {
	x := newAsked(t)
	ended := x.selectTwo(t.Context())
	open := <-x.got
	page := wire.PutBool(nil, false)
	for range 2 {
		page = wire.PutStream(wire.PutUvarints(page, 0), &model.Stream{Pieces: 1})
	}
	x.peer.Answer(&rpc.Message{Kind: rpc.KindAnswer, ID: open.ID, Data: append(page, 8)})
	require.ErrorIs(t, <-ended, rpc.ErrMessage)
	var closed [][]byte
	for range 2 {
		end := <-x.got
		require.Equal(t, rpc.KindEnd, end.Kind)
		closed = append(closed, end.Data)
	}
	id := wire.Decode(open.Data).Open().ID
	require.ElementsMatch(t, [][]byte{wire.PutUvarints(nil, id, 0), wire.PutUvarints(nil, id, 1)}, closed)
}

// TestNoSuchPlace: no message makes a node look before the first series of a selection.
func TestNoSuchPlace(t *testing.T) {
	for _, at := range [][3]uint64{{math.MaxUint64, 0, 0}, {0, math.MaxUint64, 0}, {0, 0, 1 << 63}} {
		for _, keys := range []bool{true, false} {
			_, err := (&selection{}).next(0, wire.Decode(wire.PutUvarints(wire.PutBool(nil, keys), at[:]...)))
			if !errors.Is(err, rpc.ErrMessage) {
				t.Errorf("%v: %v", at, err)
			}
		}
	}
}

// TestRemoteLimit: what goes past a limit at another node has done so here.
func TestRemoteLimit(t *testing.T) {
	x := newAsked(t)
	ended := make(chan error, 1)
	go func() {
		_, err := x.svc.opts.Peers.Bulk("n1").Call(t.Context(), rpc.KindNames, 0, nil)
		ended <- err
	}()
	m := <-x.got
	x.peer.Errors = remoteErrors
	x.peer.Responder(t.Context(), &m)(nil, fmt.Errorf("%w: the answer is too long", model.ErrLimit))
	if err := <-ended; !errors.Is(err, model.ErrLimit) {
		t.Error(err)
	}
}

// The callers charge a remote series only after it has been read.
func TestWorkersWithoutMemoryDoNotReadRemoteSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cores, samples = 64, 100_000
		series := &model.Columns{T: make([]int64, samples), V: make([]float64, samples)}
		page, _, _ := wire.PutColumns(nil, series, wire.Offset{}, math.MaxInt32)
		r := newRemoteSelection(remoteCursor{}, cores, model.Stream{})
		r.ctx = t.Context()
		for i := range cores {
			r.mu.pages[seriesRead{series: i, fill: series.Fill.Source()}] = page
		}

		ctx, read := budget.New(budget.Options{Bytes: 64 << 20}).Hold(t.Context(), budget.Request{})
		defer read.Close()
		workers := budget.NewWorkers(read, budget.WorkerOptions{Max: cores})
		var decoded atomic.Int64
		_, err := workers.Run(cores, func(w *budget.Worker, i int) error {
			dst := &model.Columns{Context: w.Context(ctx)}
			if err := (&remoteSeries{r: r, i: i}).Read(dst); err != nil {
				return err
			}
			assert.LessOrEqual(t, decoded.Add(1), int64(8), "series in memory")
			defer decoded.Add(-1)

			memory := budget.Meter{Read: read, Worker: w}
			defer memory.ReleaseTo(0)
			defer time.Sleep(time.Second)
			return memory.Add(16 * len(dst.T))
		})
		require.NoError(t, err)
	})
}
