package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// seriesMemory tracks the memory that the nodes have left for new series. A follower must apply every committed
// entry, so only its leaders can keep it within its limit.
//
// Every response to a probe reports that memory. Writes cause additional probes while a node fills up, and if the
// periodic ones are too rare, as in a large cluster. A write never waits for a report.
type seriesMemory struct {
	peers      *peers.Pool
	replicas   *engine.Replicas
	currentMap func() *placement.Map
	request    func(name string) // sends a probe, which passes the response to record
	mu         struct {
		sync.Mutex
		reports map[string]memoryReport
	}
}

// memoryReport is another node's last report.
type memoryReport struct {
	free      *int64 // probe.Response.FreeSeriesBytes; nil if the node has not responded
	received  time.Time
	requested time.Time // when a newer report was last requested, or zero
	localUsed int64     // bytes of this node's series at the last request

	historyFull bool // probe.Response.HistoryFull
}

func newSeriesMemory(n *Node) *seriesMemory {
	m := &seriesMemory{peers: n.peers, replicas: n.replicas, currentMap: n.clusterMap.Current,
		request: func(name string) { _, _ = n.probeNow(n.ctx, name) }} // a later write repeats a failed request
	m.mu.reports = map[string]memoryReport{}
	return m
}

// due reports whether a write should request a newer report. Series are spread over all shards, so the growth of
// this node's series approximates that of the other's. Reports therefore become more frequent as it fills up.
func (r *memoryReport) due(localUsed int64) bool {
	if !r.requested.IsZero() {
		return time.Since(r.requested) >= memoryReportEvery
	}
	return time.Since(r.received) >= memoryReportEvery || r.free != nil && *r.free > 0 && localUsed-r.localUsed > *r.free/4
}

// record stores another node's probe.Response.FreeSeriesBytes and probe.Response.HistoryFull.
func (m *seriesMemory) record(name string, free *int64, historyFull bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.reports[name] = memoryReport{free: free, historyFull: historyFull, received: time.Now(), localUsed: m.mu.reports[name].localUsed}
}

// localFree returns this node's probe.Response.FreeSeriesBytes. A node with a full disk reports nothing. It may be unable
// to flush, and thus to evict series, and one failed node must not block the new series of the cluster.
func (m *seriesMemory) localFree() *int64 {
	if used, limit := m.replicas.SeriesMemory(); limit > 0 && m.replicas.Disk().SpareBytes >= 0 {
		return new(limit - used)
	}
	return nil
}

// localHistoryFull returns this node's probe.Response.HistoryFull. It is false if the disk is full; see localFree.
func (m *seriesMemory) localHistoryFull() bool {
	return m.replicas.HistoryFull() && m.replicas.Disk().SpareBytes >= 0
}

// fullReplica returns a node that has a replica of a shard and no memory left for new series, or "". A learner
// counts, because it applies the same entries as a voter.
func (m *seriesMemory) fullReplica(shard uint64) string {
	current := m.currentMap()
	if current == nil || shard >= uint64(len(current.Shards)) {
		return ""
	}
	used, limit := m.replicas.SeriesMemory()
	full := func(name string) bool {
		if name == m.peers.Self() {
			return limit > 0 && used >= limit
		}
		return m.peerFull(name, used)
	}
	s := &current.Shards[shard]
	for _, name := range s.Replicas {
		if full(name) {
			return name
		}
	}
	if s.Learner != "" && full(s.Learner) {
		return s.Learner
	}
	return ""
}

// peerFull reports whether another node is reachable, and has recently reported that it has no memory left.
// It requests a newer report if one is due.
func (m *seriesMemory) peerFull(name string, localUsed int64) bool {
	reachable := m.peers.Reachable(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !reachable {
		delete(m.mu.reports, name) // it may return with more memory
		return false
	}
	r := m.mu.reports[name]
	if r.due(localUsed) {
		r.requested, r.localUsed = time.Now(), localUsed
		m.mu.reports[name] = r
		go m.request(name)
	}
	return r.free != nil && *r.free <= 0 && time.Since(r.received) < memoryReportTTL
}

// peerHistoryFull reports whether another node with a replica of a shard has recently reported that imports must wait.
// It relies on fullReplica to request newer reports and to remove those of unreachable nodes.
func (m *seriesMemory) peerHistoryFull(shard uint64) bool {
	current := m.currentMap()
	if current == nil || shard >= uint64(len(current.Shards)) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	full := func(name string) bool {
		r := m.mu.reports[name]
		return r.historyFull && time.Since(r.received) < memoryReportTTL
	}
	s := &current.Shards[shard]
	return slices.ContainsFunc(s.Replicas, full) || full(s.Learner)
}

// byShard divides the memory of this node's series between the shards that have series. The strings that they share
// are attributed in proportion.
func (m *seriesMemory) byShard() map[int]int64 {
	byShard := map[int]int64{}
	var total int64
	for i := range m.replicas.Len() {
		if series, bytes := m.replicas.Shard(i).SeriesUsage(); series > 0 && bytes > 0 {
			byShard[i] = bytes
			total += bytes
		}
	}

	used, _ := m.replicas.SeriesMemory()
	for i, bytes := range byShard {
		byShard[i] = int64(float64(used) * float64(bytes) / float64(total))
	}
	return byShard
}
