package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/settings"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

func plainSetting(value string) Setting { return Setting{Summary: value, Digest: "digest of " + value} }

func describeDifferences(differences []SettingDifference) (texts []string) {
	for _, d := range differences {
		texts = append(texts, d.String())
	}
	return texts
}

// awaitDifferences waits until every running node reports the given differences, without a status request.
func (c *trio) awaitDifferences(want ...string) {
	c.t.Helper()
	c.await("the differences", func() error {
		for name, m := range c.nodes {
			if got := describeDifferences(m.node.SettingDifferences()); !slices.Equal(got, want) {
				return fmt.Errorf("%s reports %q, want %q", name, got, want)
			}
		}
		return nil
	})
}

func TestRollingSettingChange(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		retention := func(value string) map[string]Setting { return map[string]Setting{"retention": plainSetting(value)} }
		c := newTrio(t, Options{Settings: retention("30d")})
		require.Empty(t, c.nodes["n1"].node.Status(c.ctx).SettingDifferences)

		c.nodes["n1"].node.SetSettings(retention("1y"))
		c.awaitDifferences("retention: 30d on n2, n3; 1y on n1")
		c.mustWrite("n1", 0, 1)
		n3 := c.nodes["n3"].node
		since := n3.SettingDifferences()[0].Since
		registry := prometheus.NewRegistry()
		registry.MustRegister(n3.metrics)
		families, err := registry.Gather()
		require.NoError(t, err)
		var series []string
		for _, family := range families {
			for _, m := range family.GetMetric() {
				if family.GetName() == "strandline_cluster_setting_differs" {
					series = append(series, fmt.Sprintf("%s %s %v", m.GetLabel()[0].GetValue(), m.GetLabel()[1].GetValue(), m.GetGauge().GetValue()))
				}
			}
		}
		require.Equal(t, []string{"n1 retention 1"}, series)

		time.Sleep(time.Second)
		c.nodes["n2"].node.SetSettings(retention("1y"))
		require.Equal(t, []SettingDifference{{Setting: "retention", Since: since, Values: []settings.Value{{Value: "1y", Nodes: []string{"n1", "n2"}}, {Value: "30d", Nodes: []string{"n3"}}}}},
			n3.Status(c.ctx).SettingDifferences, "the status is current")
		c.awaitDifferences("retention: 1y on n1, n2; 30d on n3")

		c.stop("n3")
		c.awaitDifferences()
		c.start("n3")
		c.join("n4", "n1")
		c.awaitDifferences("retention: 1y on n1, n2; 30d on n3, n4")
		c.nodes["n3"].node.SetSettings(nil) // like a release that does not report settings
		c.nodes["n4"].node.SetSettings(retention("1y"))
		c.awaitDifferences()
	})
}

//tier:long
func TestMetadataLeaderHasLeaderTasks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		with := map[string]Setting{"rule-files": {Summary: "1 rule group", Digest: "a", EnablesLeaderTask: true}}
		lacking := map[string]Setting{"rule-files": plainSetting("no rule groups")}
		c := newTrio(t, Options{Settings: with})
		preferred, _ := c.leaderOf(wire.MetaGroup)
		others := peers.Without([]string{"n1", "n2", "n3"}, preferred)
		// Among nodes with the same tasks, the choice depends on whose report the leader received first.
		staysWith := func(candidates ...string) (name string) {
			t.Helper()
			c.await(fmt.Sprint("one of ", candidates, " as the metadata leader"), func() error {
				for _, name = range candidates {
					if c.nodes[name].node.LeadsMetadata() {
						return nil
					}
				}
				return wire.ErrNotLeader
			})
			g := c.nodes[name].node.groups.meta()
			term := g.raft.CurrentTerm()
			time.Sleep(3 * settings.PollInterval)
			require.True(t, g.leads())
			require.Equal(t, term, g.raft.CurrentTerm())
			return name
		}

		c.nodes[preferred].node.SetSettings(lacking)
		if staysWith(others...) == others[1] {
			slices.Reverse(others)
		}

		c.nodes[others[0]].node.draining.Store(true)
		c.nodes[others[0]].node.groups.handOverAll(c.ctx)
		staysWith(others[1])
		c.nodes[others[0]].node.draining.Store(false)

		c.stop(others[1])
		staysWith(others[0])
		c.start(others[1])

		c.nodes[preferred].node.SetSettings(with)
		staysWith(preferred)

		c.nodes[preferred].node.SetSettings(map[string]Setting{"rule-files": lacking["rule-files"], "self-alerts": with["rule-files"]})
		staysWith(others...)
		c.nodes[preferred].node.SetSettings(with)
		staysWith(preferred)

		c.nodes[preferred].node.SetSettings(lacking)
		staysWith(others...)
		c.nodes[preferred].node.SetSettings(nil) // like a release that does not report settings
		staysWith(preferred)
	})
}
