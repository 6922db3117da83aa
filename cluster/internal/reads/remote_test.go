package reads

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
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
		sels, err := x.svc.selectAt(ctx, Source{Node: "n1"}, []int{0}, []*model.SelectRequest{everything(), everything()})
		model.CloseAll(sels)
		ended <- err
	}()
	return ended
}

// TestSelectGivenUp: selections that another node opens when nobody waits for them any more
// are closed.
func TestSelectGivenUp(t *testing.T) {
	x := newAsked(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := x.selectTwo(ctx)
	m := <-x.got
	cancel()
	if err := <-ended; m.Kind != rpc.KindSelect || !errors.Is(err, context.Canceled) {
		t.Fatalf("asked with kind %d: %v", m.Kind, err)
	}
	x.peer.Answer(&rpc.Message{Kind: rpc.KindAnswer, ID: m.ID, Data: wire.PutUvarints(wire.PutBool(nil, false), 7, 0, 8, 0)})
	x.closed(t, 7, 8)
}

// TestSelectMalformed: what an answer has opened is closed if there is more in it than that.
func TestSelectMalformed(t *testing.T) {
	x := newAsked(t)
	sels, ended := []*model.Selection(nil), make(chan error, 1)
	go func() {
		var err error
		sels, err = x.svc.selectAt(t.Context(), Source{Node: "n1"}, []int{0}, []*model.SelectRequest{everything()})
		ended <- err
	}()
	m := <-x.got
	x.peer.Answer(&rpc.Message{Kind: rpc.KindAnswer, ID: m.ID, Data: wire.PutUvarints(wire.PutBool(nil, false), 7, 0, 8)})
	if err := <-ended; !errors.Is(err, rpc.ErrMessage) || sels != nil {
		t.Fatalf("%d selections: %v", len(sels), err)
	}
	x.closed(t, 7)
}

// closed fails if the selections with these numbers are not closed.
func (x *asked) closed(t *testing.T, ids ...uint64) {
	t.Helper()
	for range ids {
		m := <-x.got
		if id := wire.Decode(m.Data).Uvarint(); m.Kind != rpc.KindClose || !slices.Contains(ids, id) {
			t.Errorf("kind %d with %v", m.Kind, m.Data)
		}
	}
}

// TestStreamsAtPreviousRelease checks the request to a node that has not reported a protocol version.
func TestStreamsAtPreviousRelease(t *testing.T) {
	x, req := newAsked(t), everything()
	req.Limit = 3
	reqs := []*model.SelectRequest{req}
	ended := make(chan error, 1)
	go func() {
		streams, err := x.svc.streamsAt(t.Context(), Source{Node: "n1"}, []int{0}, reqs, "replica")
		model.CloseStreams(streams)
		ended <- err
	}()
	m := <-x.got
	if want := wire.PutSelect([]byte{0}, []int{0}, wire.WithLimits(reqs, "replica")...); !slices.Equal(m.Data, want) {
		t.Fatalf("the request is %v, want %v", m.Data, want)
	}
	x.peer.Answer(&rpc.Message{Kind: rpc.KindAnswer, ID: m.ID, Data: wire.PutUvarints(wire.PutBool(nil, false), 7, 0)})
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	x.closed(t, 7)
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
	x.peer.Answer(&rpc.Message{Kind: rpc.KindError, ID: m.ID, Data: fmt.Appendf(nil, "%v: the answer is too long", model.ErrLimit)})
	if err := <-ended; !errors.Is(err, model.ErrLimit) {
		t.Error(err)
	}
}
