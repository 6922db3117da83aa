package cluster

import (
	"context"

	"github.com/strandline-db/strandline/cluster/internal/settings"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

type (
	// Setting is a node's value of a setting that must be equal on all nodes.
	Setting = settings.Setting
	// SettingDifference describes a setting that must be equal on all nodes but is not.
	SettingDifference = settings.Difference
)

// CompareSettings returns the differences between the settings of several servers, which are given by name. It is the
// comparison of Node.SettingDifferences, but does not set SettingDifference.Since.
func CompareSettings(servers map[string]map[string]Setting) []SettingDifference {
	reports := map[string]settings.Report{}
	for name, values := range servers {
		reports[name] = settings.Report{Settings: values}
	}
	return settings.Compare(reports)
}

// SetSettings replaces this node's values of the settings that must be equal on all nodes. The keys are
// the names of the settings. The caller must not modify the map afterwards.
func (n *Node) SetSettings(settings map[string]Setting) { n.settings.Set(settings) }

// SettingDifferences returns the settings that differed between the reachable nodes at the last check,
// which is at most a few seconds old, sorted by name. The caller must not modify the result.
func (n *Node) SettingDifferences() []SettingDifference { return n.settings.Differences() }

// SettingSupport returns how many reachable nodes have this node's value of a setting, including this one, and how
// many have the most common other value. If item is not empty, it compares only that item of the setting. Nodes that
// lack the setting or the item do not count.
func (n *Node) SettingSupport(setting, item string) (same, other int) {
	return n.settings.Support(setting, item)
}

// RefreshSettings fetches the settings of the other nodes now, instead of at the next check.
func (n *Node) RefreshSettings(ctx context.Context) { n.settings.RefreshAll(ctx) }

// currentSettingDifferences is like SettingDifferences, but first fetches the settings that have changed
// according to the nodes' hello responses.
func (n *Node) currentSettingDifferences(ctx context.Context, hellos map[string]helloAnswer) []SettingDifference {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	revisions := map[string]uint64{}
	for name := range hellos {
		if name != n.name && hellos[name].Name != "" {
			revisions[name] = hellos[name].Settings
		}
	}
	n.settings.Update(ctx, revisions)
	return n.settings.Differences()
}

// Names implements settings.Members.
func (p prober) Names() []string { return p.n.clusterMap.Holders(wire.MetaGroup) }

// Revision implements settings.Members.
func (p prober) Revision(ctx context.Context, name string) (uint64, error) {
	response, err := p.n.probeNow(ctx, name)
	return response.Settings, err
}

// watchSettings compares the settings of the nodes, from the first probes until the node closes.
func (n *Node) watchSettings() {
	<-n.health.Probed()
	n.settings.Run(n.ctx)
}
