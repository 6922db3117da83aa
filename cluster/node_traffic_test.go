package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
)

// counterByZone returns the sums of a counter over all nodes, by the zone of the node followed by that of the peer.
func (c *fleet) counterByZone(name string) map[string]float64 {
	sums := map[string]float64{}
	for node, m := range c.nodes {
		registry := prometheus.NewRegistry()
		registry.MustRegister(m.node.metrics)
		families, err := registry.Gather()
		require.NoError(c.t, err)
		for _, f := range families {
			if f.GetName() != name {
				continue
			}
			for _, x := range f.GetMetric() {
				sums[c.zones[node]+x.GetLabel()[1].GetValue()] += x.GetCounter().GetValue()
			}
		}
	}
	return sums
}

func TestTrafficMetrics(t *testing.T) {
	t.Parallel()
	withFleet(t, "aab", Options{}, func(t *testing.T, c *fleet) {
		total := func() (sum float64) {
			synctest.Wait()
			for _, bytes := range c.counterByZone("strandline_cluster_sent_bytes_total") {
				sum += bytes
			}
			return sum
		}
		counted, actual := total(), c.net.bytes.Load()
		c.writeMore()
		counted = total() - counted
		require.Positive(t, counted)
		require.InEpsilon(t, c.net.bytes.Load()-actual, counted, 0.01)

		sent := c.counterByZone("strandline_cluster_sent_bytes_total")
		received := c.counterByZone("strandline_cluster_received_bytes_total")
		require.InEpsilon(t, sent["ab"], received["ba"], 0.1) // the receiver does not count the bootstrap
		require.Positive(t, sent["aa"])
		require.InEpsilon(t, sent["ab"]+sent["ba"], c.gauge("strandline_cluster_cross_zone_sent_bytes_total"), 0.001)
	})
}

func TestCrossZoneBytesNeverDecrease(t *testing.T) {
	var x traffic
	m := &placement.Map{Topology: map[string]placement.Topology{"n1": {Zone: "a"}, "n2": {Zone: "a"}, "n3": {Zone: "b"}}}
	x.with("n2").Sent.Add(1)
	x.with("n3").Sent.Add(10)
	x.with("without zone").Sent.Add(100)
	require.EqualValues(t, 10, x.crossZoneBytes(m, "n1"))
	delete(m.Topology, "n3")
	require.EqualValues(t, 10, x.crossZoneBytes(m, "n1"))
}
