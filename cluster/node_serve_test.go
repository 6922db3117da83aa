package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// TestMalformedRequests: whatever a peer asks, a node answers each request once, goes on, and so
// does the cluster. Raft's own messages and proposals, which it believes a peer, are not among
// them.
func TestMalformedRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 20)
		n := c.nodes["n1"].node
		a, b := net.Pipe()
		defer b.Close()
		w := rpc.NewWire(a, &rpc.Buffers{})
		kinds := []rpc.Kind{
			rpc.KindTerms, rpc.KindReadIndex, rpc.KindLeader, rpc.KindConfig, rpc.KindAllow, rpc.KindVerify, rpc.KindHashOf, rpc.KindSync, rpc.KindNames,
			rpc.KindStatus, rpc.KindHolds, rpc.KindOffer, rpc.KindRelease, rpc.KindFeed, rpc.KindFeedPoll, rpc.KindFeedNudge, rpc.KindFeedClose, rpc.KindAsk, rpc.KindWorkPoll,
			rpc.KindWorkEnd, rpc.KindCut, rpc.KindNode, rpc.KindTails, rpc.KindFetch, rpc.KindAskNode, rpc.KindHeartbeats, rpc.KindTails + 50,
			rpc.KindOpenSelect, rpc.KindOpenFragment, rpc.KindNext, rpc.KindEnd,
		}
		g := &gibberish{rand.New(rand.NewPCG(3, 4)), n.life}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		var open sync.WaitGroup
		for id := range uint64(10_000) {
			m := &rpc.Message{Kind: kinds[g.rng.IntN(len(kinds))], ID: id, Group: g.number(), Data: g.data()}
			open.Add(1)
			n.handle(ctx, w, m, func([]byte, error) { open.Done() })
		}
		open.Wait()
		w.Close()
		if got := n.replicas.Len(); got != 4 {
			t.Fatalf("the node has %d shards, want 4", got)
		}
		c.mustWrite("n1", 20, 40)
		c.checkAll()
	})
}

// gibberish makes data that decodes for a while.
type gibberish struct {
	rng  *rand.Rand
	life uint64
}

func (g *gibberish) number() uint64 {
	if g.rng.IntN(2) == 0 {
		return uint64(g.rng.IntN(10)) // a shard, or what begins an entry
	}
	edges := []uint64{1 << 31, math.MaxInt64, 1 << 63, math.MaxUint64 - 1, math.MaxUint64, g.life, g.rng.Uint64()}
	return edges[g.rng.IntN(len(edges))]
}

func (g *gibberish) data() (d []byte) {
	if g.rng.IntN(4) == 0 {
		d = wire.PutSelect(wire.PutUvarints(d, g.number()), g.rng.Perm(9)[:g.rng.IntN(5)], everything())
		d[g.rng.IntN(len(d))] = byte(g.rng.IntN(256))
		return d
	}
	if g.rng.IntN(8) == 0 {
		d = append(d, wire.PutMark("")[0])
	}
	for range g.rng.IntN(12) {
		if g.rng.IntN(5) == 0 {
			d = wire.PutBytes(d, fmt.Sprint("n", g.rng.IntN(5)))
		} else {
			d = wire.PutUvarints(d, g.number())
		}
	}
	return d
}

// shortListener is one for which the system lacks something a few times, and which then ends.
type shortListener struct {
	net.Listener
	left int
}

func (l *shortListener) Accept() (net.Conn, error) {
	if l.left--; l.left >= 0 {
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return nil, net.ErrClosed
}

// TestAcceptOutlivesShortage: a node without a file to spare stays open to the others.
func TestAcceptOutlivesShortage(t *testing.T) {
	n := &Node{opts: Options{Logger: slog.New(slog.DiscardHandler)}, refusedOthers: rate.NewLimiter(0, 0)}
	l := &shortListener{left: 3}
	n.accept(t.Context(), l)
	if l.left != -1 {
		t.Errorf("%d times left", l.left)
	}
}

// TestStrangersFrames: who has not shown that it is of this cluster can't make a node wait for a
// large frame with the memory for it, while a member can.
func TestStrangersFrames(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		n := c.nodes["n1"].node
		for cluster, member := range map[string]bool{"": false, n.identity.get().Cluster: true} {
			peer := &identity{}
			peer.now.Store(&self{Name: "n2", Cluster: cluster})
			ours, theirs := net.Pipe()
			ended := make(chan error, 1)
			go func() { ended <- n.serve(t.Context(), ours) }()
			if err := peer.sendGreeting(theirs, "", "n1", startsSaid{}); err != nil {
				t.Fatal(err)
			}
			head := binary.LittleEndian.AppendUint32(nil, rpc.StrangerFrame+1)
			if _, err := theirs.Write(append(head, 0, 0, 0, 0)); err != nil {
				t.Fatal(err)
			}
			if member {
				_ = theirs.Close()
			}
			if err := <-ended; errors.Is(err, rpc.ErrMessage) == member {
				t.Errorf("member: %v, got %v", member, err)
			}
			_ = theirs.Close()
		}
	})
}
