package cluster

import (
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"
)

// largeAppend is what Raft sends a follower that was away while large requests came: as many
// entries as it takes at once, more than a frame and more than a write to the log holds.
func largeAppend() *raft.AppendEntriesRequest {
	r, data := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, PrevLogEntry: 7, LeaderCommitIndex: 90}, make([]byte, 5<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // Zeros would be compressed to a small message.
	for i := range uint64(raft.DefaultConfig().MaxAppendEntries) {
		r.Entries = append(r.Entries, &raft.Log{Index: 8 + i, Data: data[i:]})
	}
	return r
}

// TestLargeAppends: a follower answers a request for more than goes over at once. Raft goes by
// what of the request was sent.
//
//tier:long
func TestLargeAppends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		x, to := c.nodes["n1"].node.groups.get(0).trans, c.nodes["n2"].node
		req, resp := largeAppend(), &raft.AppendEntriesResponse{}
		if err := x.AppendEntries(to.raftID, "n2", req, resp); err != nil || resp.Term == 0 { // that term is over
			t.Errorf("%+v, %v", resp, err)
		}
		if n := len(req.Entries); n == 0 || n > 2 {
			t.Errorf("%d entries of 5 MiB went together", n)
		}
		p, err := x.AppendEntriesPipeline(to.raftID, "n2")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		req = largeAppend()
		if _, err := p.AppendEntries(req, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		f := <-p.Consumer()
		if err := f.Error(); err != nil || f.Response().Term == 0 || f.Response().Success || len(f.Request().Entries) != len(largeAppend().Entries) {
			t.Errorf("%+v, %v", f.Response(), err)
		}
	})
}
