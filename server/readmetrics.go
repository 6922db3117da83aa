package server

import (
	"math"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxMeteredClients limits the clients that have their own series, because addresses are unbounded.
const maxMeteredClients = 10

// readMetrics collects the usage of the budget of reads.
type readMetrics struct {
	budget                                        *budget.Budget
	capacity, slots, bytes, reads, clients, fails *prometheus.Desc
}

func newReadMetrics(b *budget.Budget) *readMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &readMetrics{
		budget:   b,
		capacity: desc("strandline_read_memory_limit_bytes", "Memory that all reads can use together, in bytes. 0 means no limit."),
		slots:    desc("strandline_read_slots", "Number of reads of each class that can run concurrently."),
		bytes:    desc("strandline_read_memory_bytes", "Memory charged to reads, in bytes, by class: client, peer (work for other nodes) or rule.", "class"),
		reads:    desc("strandline_reads", "Number of reads by class and state: queued, running, waiting (for memory), sending (the response) or holding (memory without a slot).", "class", "state"),
		clients:  desc("strandline_read_client_memory_bytes", "Memory charged to the reads of each of the 10 users, tokens or addresses that use most, in bytes. The series without a client is the sum of the others.", "client"),
		fails:    desc("strandline_read_rejections_total", "Total number of reads that the budget rejected or canceled, by reason: too_large, no_memory, queue_full, queue_timeout or evicted.", "reason"),
	}
}

// Describe implements prometheus.Collector.
func (m *readMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.capacity, m.slots, m.bytes, m.reads, m.clients, m.fails} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *readMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
	}
	s := m.budget.Status()
	gauge(m.capacity, s.Capacity%math.MaxInt64)
	gauge(m.slots, int64(s.Slots))
	classes, clients := map[budget.Class]*budget.Usage{budget.Client: {}, budget.Peer: {}, budget.Rule: {}}, map[string]int64{"": 0}
	for _, c := range s.Clients() {
		classes[c.Class].Add(c.Usage)
		if c.Class != budget.Client || c.Bytes == 0 {
			continue
		}
		if len(clients) > maxMeteredClients {
			c.Client = ""
		}
		clients[strings.ToValidUTF8(c.Client, "?")] += c.Bytes
	}
	for class, u := range classes {
		gauge(m.bytes, u.Bytes, class.String())
		for state, n := range u.ByState() {
			gauge(m.reads, int64(*n), class.String(), string(state))
		}
	}
	for name, n := range clients {
		gauge(m.clients, n, name)
	}
	f := s.Failures
	for reason, n := range map[string]int64{"too_large": f.TooLarge, "no_memory": f.NoMemory, "queue_full": f.QueueFull, "queue_timeout": f.QueueTimeout, "evicted": f.Evicted} {
		ch <- prometheus.MustNewConstMetric(m.fails, prometheus.CounterValue, float64(n), reason)
	}
}
