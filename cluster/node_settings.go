package cluster

import (
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// Every node compares its settings with those of the other reachable members. A hello response contains
// only a revision, and the settings are fetched when that changes. Differences never block an operation,
// because they are normal during a rolling change.

// Setting is a node's value of a setting that must be equal on all nodes. Digests are sent only to
// members of the cluster and are never shown, because they can depend on secrets.
type Setting struct {
	Summary string            `json:"summary"`         // the value or a description of it, without secrets
	Digest  string            `json:"digest"`          // equal if and only if the values are equal
	Items   map[string]string `json:"items,omitempty"` // digests of the items of a list, by name
	// EnablesLeaderTask reports that the value enables work that only the metadata leader does, such as
	// rule evaluation. A voter with more such settings takes over the leadership.
	EnablesLeaderTask bool `json:"enablesLeaderTask,omitempty"`
}

// settingsReport is the response to rpc.KindSettings. It is immutable. The zero value stands for a node
// whose settings are unknown.
type settingsReport struct {
	Revision uint64             `json:"revision"`
	Settings map[string]Setting `json:"settings"`
}

// hasTasksOf reports whether r enables every leader task that other does.
func (r settingsReport) hasTasksOf(other settingsReport) bool {
	for name, s := range other.Settings {
		if s.EnablesLeaderTask && !r.Settings[name].EnablesLeaderTask {
			return false
		}
	}
	return true
}

// settingsTable has the last report of each node, including this one. It is safe for concurrent use.
type settingsTable struct {
	mu struct {
		sync.Mutex
		reports     map[string]settingsReport
		differences []SettingDifference // of reports
	}
}

func newSettingsTable() *settingsTable {
	t := &settingsTable{}
	t.mu.reports = map[string]settingsReport{}
	return t
}

func (t *settingsTable) report(node string) settingsReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.reports[node]
}

func (t *settingsTable) nodes() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.mu.reports))
}

// leaderRank returns the number of a node's leader tasks, each weighted by the number of nodes that have it.
func (t *settingsTable) leaderRank(node string) (rank int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, s := range t.mu.reports[node].Settings {
		for _, r := range t.mu.reports {
			if s.EnablesLeaderTask && r.Settings[name].EnablesLeaderTask {
				rank++
			}
		}
	}
	return rank
}

// set replaces the report of a node, and compares the reports again.
func (t *settingsTable) set(node string, r settingsReport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.reports[node].Revision == r.Revision {
		return
	}
	if t.mu.reports[node] = r; r.Revision == 0 {
		delete(t.mu.reports, node)
	}
	previous := t.mu.differences
	t.mu.differences = compareSettings(t.mu.reports)
	for i := range t.mu.differences {
		d := &t.mu.differences[i]
		d.Since = time.Now().UTC()
		if k := slices.IndexFunc(previous, func(p SettingDifference) bool { return p.Setting == d.Setting }); k >= 0 {
			d.Since = previous[k].Since
		}
	}
}

// SetSettings replaces this node's values of the settings that must be equal on all nodes. The keys are
// the names of the settings. The caller must not modify the map afterwards.
func (n *Node) SetSettings(settings map[string]Setting) {
	r := settingsReport{Settings: settings}
	if len(settings) > 0 {
		r.Revision = rand.Uint64() | 1 // not a hash, because a hello is also returned to non-members
	}
	n.settings.set(n.name, r)
}

// SettingDifferences returns the settings that differed between the reachable nodes at the last check,
// which is at most a few seconds old, sorted by name. The caller must not modify the result.
func (n *Node) SettingDifferences() []SettingDifference {
	n.settings.mu.Lock()
	defer n.settings.mu.Unlock()
	return n.settings.mu.differences
}

// currentSettingDifferences is like SettingDifferences, but first fetches the settings that have changed
// according to the nodes' hello responses.
func (n *Node) currentSettingDifferences(ctx context.Context, hellos map[string]helloAnswer) []SettingDifference {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	var wg sync.WaitGroup
	for name := range hellos {
		if name != n.name && hellos[name].Name != "" {
			wg.Go(func() { n.fetchSettings(ctx, name, hellos[name].Settings) })
		}
	}
	wg.Wait()
	return n.SettingDifferences()
}

// watchSettings keeps n.settings up to date and logs new differences, until the node closes.
func (n *Node) watchSettings() {
	var logged []string
	for {
		n.refreshAllSettings()
		var current []string
		for _, d := range n.SettingDifferences() {
			if current = append(current, d.String()); !slices.Contains(logged, d.String()) {
				n.opts.Logger.Warn("cluster: a setting differs between nodes", "difference", d.String())
			}
		}
		logged = current
		select {
		case <-time.After(settingsPoll):
		case <-n.ctx.Done():
			return
		}
	}
}

// refreshAllSettings updates the reports of the other members, and discards those of former members.
func (n *Node) refreshAllSettings() {
	var members []string
	if n.settings.report(n.name).Revision != 0 { // otherwise there is nothing to compare with
		members = n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining)
	}
	for _, name := range peers.Without(n.settings.nodes(), n.name) {
		if !slices.Contains(members, name) {
			n.settings.set(name, settingsReport{})
		}
	}
	var wg sync.WaitGroup
	for _, name := range peers.Without(members, n.name) {
		wg.Go(func() { n.refreshSettings(name) })
	}
	wg.Wait()
}

// refreshSettings updates the report of another node, and returns whether it is now current.
func (n *Node) refreshSettings(name string) bool {
	hello, err := n.hello(n.ctx, name)
	if err == nil {
		n.extendedFragments.Store(name, hello.ExtendedFragments)
		return n.fetchSettings(n.ctx, name, hello.Settings)
	}
	n.extendedFragments.Delete(name)
	if !n.peers.Reachable(name) { // a node that is only slow keeps its report
		n.settings.set(name, settingsReport{})
	}
	return false
}

// fetchSettings requests the report of another node, unless it is already at the given revision. It
// returns whether the report is now current. An outdated report is discarded in any case.
func (n *Node) fetchSettings(ctx context.Context, name string, revision uint64) bool {
	if revision == n.settings.report(name).Revision {
		return true
	}
	var r settingsReport
	if revision != 0 {
		ctx, cancel := context.WithTimeout(ctx, peers.HelloWait)
		defer cancel()
		b, err := n.peers.Call(ctx, name, rpc.KindSettings, 0, nil)
		if err != nil || json.Unmarshal(b, &r) != nil {
			r = settingsReport{}
		}
	}
	n.settings.set(name, r)
	return r.Revision == revision
}

// leaderBySettings returns the node to which this node should transfer the leadership of g, or "" to keep
// it. That is the preferred node, except that the metadata group goes to a voter with a higher leaderRank,
// and to the preferred node only if that has all tasks of this one. Otherwise a node that starts without its
// configuration file could stop all rules and scrape jobs, including the alert about the difference.
//
// A candidate's report is refreshed first, so that outdated reports cannot move the leadership back and forth.
func (n *Node) leaderBySettings(g *group, preferred string) string {
	local := n.settings.report(n.name)
	if g.id != wire.MetaGroup || !g.leads() || local.Revision == 0 {
		return preferred
	}
	own, m := n.settings.leaderRank(n.name), n.clusterMap.Current()
	hasMore := func(name string) bool { return n.settings.leaderRank(name) > n.settings.leaderRank(n.name) }
	for _, s := range g.voters() {
		name := string(s.Address)
		if m.Nodes[name].State == placement.StateMember && hasMore(name) && n.refreshSettings(name) && hasMore(name) && n.acceptsLeadership(g, name) {
			return name
		}
	}
	if own == 0 || preferred == "" || preferred == n.name {
		return preferred
	}
	if !n.refreshSettings(preferred) {
		return ""
	}
	if r := n.settings.report(preferred); r.Revision != 0 && !r.hasTasksOf(local) {
		return ""
	}
	return preferred
}

// acceptsLeadership reports whether a voter has caught up, and is neither stopping nor out of disk space.
func (n *Node) acceptsLeadership(g *group, name string) bool {
	ctx, cancel := context.WithTimeout(n.ctx, balanceEvery)
	defer cancel()
	at := g.fsm.consumed() // before the request; see checkMayVote
	t, err := n.peers.Progress(ctx, name, g.id)
	return err == nil && !t[0].Draining && t[0].Applied+nearEntries >= at
}
