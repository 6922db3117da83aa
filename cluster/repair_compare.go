package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
)

// Replicas compare what they hold by themselves:
//
//  1. The leader of a shard puts a mark into the log, which names a range of time
//     (repair_marks.go).
//  2. Every replica hashes what it has of that range at just that entry, and asks the others for
//     theirs.
//  3. One that differs from what a majority has is put in quarantine and fetched anew
//     (repair_diverged.go).
//  4. Without a majority nobody can tell which is right, and it is reported. If all have told their
//     hashes, they come to what the first of them has, one after another. What each held is kept.
//
// A pass goes from the newest samples to the oldest. A range is as long as compareBytes of blocks.
// The leader rests so long after it that a node reads no more than scrub-rate. A node of an earlier
// version knows no ranges, and takes no part.
//
// The records of the metadata say by themselves which entry changed them last. A node asks the
// others for their hash as it is, and compares it if that entry is the same.

const (
	compareBytes = 64 << 20
	rangePrefix  = "range:" // no node has such a name
	tokenNow     = "now"    // in place of a mark's: the records as they are

	// minComparePass is the minimum duration of a pass over the shards that a node leads, as a multiple of compareEvery.
	// Small shards would otherwise be hashed completely every few minutes, which costs more CPU time than their queries.
	minComparePass = 30
)

// timeRange is in milliseconds, inclusive.
type timeRange struct{ from, to int64 }

var allTime = timeRange{math.MinInt64, math.MaxInt64}

func (r timeRange) String() string { return fmt.Sprintf("%s%d:%d", rangePrefix, r.from, r.to) }

func parseRange(names []string) (r timeRange, ok bool) {
	if len(names) != 1 {
		return r, false
	}
	n, err := fmt.Sscanf(names[0], rangePrefix+"%d:%d", &r.from, &r.to)
	return r, n == 2 && err == nil
}

// rangeBelow returns the newest range of a shard up to a time that is worth one comparison, and
// how many bytes a replica reads for it, roughly. It reaches to the beginning of time if nothing
// is left before it.
func rangeBelow(m *shard.Manifest, to int64) (r timeRange, cost int64) {
	table, oldest, newest := int64(0), int64(math.MaxInt64), int64(math.MinInt64)
	if m.Table != nil {
		table = m.Table.Size // of which all is read for any range
	}
	for i := range m.Blocks {
		oldest, newest = min(oldest, m.Blocks[i].MinT), max(newest, min(to, m.Blocks[i].MaxT))
	}
	bytes := func(from int64) (n int64) {
		for i := range m.Blocks {
			b := &m.Blocks[i]
			if lo, hi := max(from, b.MinT), min(to, b.MaxT); lo <= hi {
				n += int64(float64(b.Bytes) * float64(hi-lo+1) / float64(b.MaxT-b.MinT+1))
			}
		}
		return n
	}
	from := oldest
	for from < newest && bytes(from) > max(compareBytes, table) {
		from += (newest - from + 1) / 2
	}
	cost = table + bytes(from)
	if from <= oldest || oldest > to {
		from = math.MinInt64
	}
	return timeRange{from, to}, cost
}

// firstCompared returns the end of the first range that a process compares. It is the end of a random block, weighted
// by size, because a pass over a large shard can take longer than the time between restarts.
func firstCompared(m *shard.Manifest, random func(n int64) int64) int64 {
	total := int64(0)
	to := int64(math.MaxInt64)
	for i := range m.Blocks {
		b := &m.Blocks[i]
		total += b.Bytes
		if b.Bytes > 0 && random(total) < b.Bytes {
			to = b.MaxT
		}
	}
	if total <= compareBytes {
		return math.MaxInt64
	}
	return to
}

// compareReplicas is the goroutine that has the shards compared which this node leads, one after
// another.
func (n *Node) compareReplicas() {
	below := map[uint64]int64{} // what of a shard is still to be compared in this pass
	last := uint64(0)
	var paused time.Time // until which no shard is compared
	rest := n.opts.compareEvery
	for {
		select {
		case <-time.After(rest):
		case <-n.ctx.Done():
			return
		}
		rest = n.opts.compareEvery
		if n.replicas.Options().ScrubRate == 0 {
			return
		}
		n.wg.Go(n.compareRecords)
		g, led := n.nextLed(last)
		if g == nil || time.Now().Before(paused) {
			continue
		}
		last = g.id
		to, begun := below[g.id]
		m := n.replicas.Shard(int(g.id)).Manifest()
		if !begun {
			to = firstCompared(&m, rand.Int64N)
		}
		r, cost := rangeBelow(&m, to)
		below[g.id] = math.MaxInt64
		if r.from > math.MinInt64 {
			below[g.id] = r.from - 1
		} else {
			paused = time.Now().Add(minComparePass * n.opts.compareEvery / time.Duration(led))
		}
		g.raft.Apply(wire.PutMark(fmt.Sprintf("%016x", rand.Uint64()), r.String()), n.opts.CommitTimeout)
		// Each node reads for all leaders of the shards that it holds: as many times what it leads
		// as there are replicas.
		seconds := float64(cost) * float64(len(g.voters())) / float64(n.replicas.Options().ScrubRate)
		rest = max(rest, time.Duration(seconds*float64(time.Second)))
	}
}

// nextLed returns the shard after last among those that this node leads, and their number. It returns nil if there is none.
func (n *Node) nextLed(last uint64) (*group, int) {
	led := slices.DeleteFunc(slices.Clone(n.groups.running()), func(g *group) bool {
		return g.id == wire.MetaGroup || !g.leads()
	})
	if i := slices.IndexFunc(led, func(g *group) bool { return g.id > last }); i >= 0 {
		return led[i], len(led)
	}
	if len(led) == 0 {
		return nil, 0
	}
	return led[0], len(led)
}

// compareRecords compares the records of the metadata.
func (n *Node) compareRecords() {
	if g := n.groups.meta(); g.has(n.raftID) && n.identity.get().Lost[g.id] == 0 {
		index, sum := n.storage.hashRecords()
		g.compare(g.ctx, &markHash{token: tokenNow, index: index, sum: sum}, allTime)
	}
}

// hashRecords returns a hash of all records, and the entry that changed them last.
func (st *storage) hashRecords() (index, sum uint64) {
	image := st.replicas.MetaImage()
	d := xxhash.New()
	for i := range image.Records {
		r := &image.Records[i]
		_, _ = d.Write(wire.PutBytes(wire.PutBytes(wire.PutUvarints(nil, r.Rev), r.Key), r.Value)) // never fails
	}
	return image.Applied, d.Sum64()
}

// compare checks whether the other replicas have the same hash as this one.
func (g *group) compare(ctx context.Context, m *markHash, r timeRange) {
	hashes, where := map[uint64]int{m.sum: 1}, map[string]uint64{g.node.name: m.sum}
	voters := g.voters()
	for _, s := range voters {
		if s.ID == g.node.raftID {
			continue
		}
		if sum, ok := g.hashedBy(ctx, string(s.Address), m); ok {
			hashes[sum]++
			where[string(s.Address)] = sum
		}
	}
	right, n := m.sum, 0
	for sum, count := range hashes {
		if count > n {
			right, n = sum, count
		}
	}
	if right == m.sum && n > len(voters)/2 {
		g.node.notes.clearDifference(g.id, r)
	}
	if ctx.Err() != nil || len(hashes) == 1 {
		return
	}
	g.node.metrics.differences.Inc()
	var others []string
	for name, sum := range where {
		if sum != m.sum {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	why := fmt.Sprintf("differs from the replica on %s at entry %d", strings.Join(others, ", "), m.index)
	g.node.opts.Logger.Error("cluster: replicas differ", "group", g.name(), "this", why, "from", r.from, "to", r.to)
	switch {
	case n <= len(voters)/2 && !g.yields(voters, where):
		g.node.notes.note(g.id, note{why + ", and there is no majority to determine which is correct", &r})
	case right == m.sum && n > len(voters)/2: // the other sees to it
	case !g.node.notes.claimRefetch(g.id):
		g.node.notes.note(g.id, note{why + " after it was re-replicated; please report this as a bug", &r})
	default:
		if g.leads() {
			_ = g.handLeadershipTo("*") // if nobody takes it, the others elect one
		}
		g.quarantine(why, raftlog.Position{})
	}
}

// yields tells whether this replica is the next to give up what it holds, of replicas whose hashes
// give no majority: the others come to what the first voter has. All choose alike, so that no two
// do so at a time.
func (g *group) yields(voters []raft.Server, hashes map[string]uint64) bool {
	if len(hashes) < len(voters) {
		return false
	}
	next := slices.IndexFunc(voters, func(s raft.Server) bool {
		return hashes[string(s.Address)] != hashes[string(voters[0].Address)]
	})
	return next >= 0 && voters[next].ID == g.node.raftID
}

// hashedBy returns the hash of another replica at a mark. It waits for as long as that replica reports that it is
// computing the hash, and otherwise for compareWait.
func (g *group) hashedBy(ctx context.Context, name string, m *markHash) (sum uint64, ok bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(compareWait, cancel)
	defer timeout.Stop()
	for {
		b, err := g.node.peers.Call(ctx, name, rpc.KindHashOf, g.id, []byte(m.token))
		if errors.Is(err, wire.ErrBehind) {
			timeout.Reset(compareWait)
		}
		if errors.Is(err, rpc.ErrDown) {
			return 0, false
		}
		if err == nil {
			d := wire.Decode(b)
			index := d.Uvarint()
			if len(d.B) > 0 {
				sum = d.Uvarint()
				return sum, d.End() == nil && index == m.index
			}
			if index >= m.index { // it has come past the mark without a hash
				return 0, false
			}
		}
		select {
		case <-time.After(formWait):
		case <-ctx.Done():
			return 0, false
		}
	}
}
