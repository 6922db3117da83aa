package rules

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// groupReport is a group with either its rules or its alerts.
type groupReport struct {
	Group  groupJSON
	Alerts []alertJSON
	// Excluded counts the alerts that Alerts omits because of exclude_alerts. A node of release 0.8.0 omits none.
	Excluded alertCounts `json:",omitzero"`
	Scope    string      `json:",omitempty"` // with which the group was stored
	Local    bool        `json:",omitempty"` // every node reports its own alerts of the group
	running  bool        // on some node
	problem  error       // why this node cannot evaluate it
	group    *group      // nil if the report is from another node
}

// UnmarshalJSON keeps the rules of another node encoded.
func (l *ruleList) UnmarshalJSON(b []byte) error {
	var rules []json.RawMessage
	err := json.Unmarshal(b, &rules)
	for _, r := range rules {
		*l = append(*l, r)
	}
	return err
}

// localReports returns all groups of this node. Those that f excludes have no rules.
func (a *API) localReports(path string, f *filter) (list []groupReport) {
	for _, g := range a.m.list() {
		list = append(list, g.report(path, f))
	}
	return list
}

func (g *group) report(path string, f *filter) groupReport {
	g.mu.Lock()
	r := groupReport{Group: groupJSON{Name: g.spec.Name, File: g.spec.File, Stored: g.spec.Origin}, Scope: g.spec.Origin.owner().Scope,
		Local: g.spec.local, running: g.mu.started, group: g}
	g.mu.Unlock()
	r.problem = g.o.problem(g.spec)
	if path == pathAlerts {
		for _, rule := range g.rules {
			switch {
			case rule.alerts == nil || r.problem != nil:
			case f.bare && !r.Local: // Several nodes can have the same local alert, which must count once.
				rule.alerts.countInto(&r.Excluded)
			default:
				r.Alerts = rule.alerts.appendJSON(r.Alerts)
			}
		}
	} else if wants(f.groups, g.spec.Name) && wants(f.files, g.spec.File) {
		r.Group = f.group(g, r.problem)
	}
	return r
}

// reports returns the groups of the whole cluster, sorted by file and name. A group that no node reports
// as running is listed if this node has it, with the alerts of its checkpoint.
func (a *API) reports(path string, f *filter, query string) (list []groupReport, warnings []string) {
	list = a.localReports(path, f)
	if !a.m.o.Node.Active() {
		warnings = []string{cmp.Or(a.NotEvaluated, "rules are evaluated by another node of the cluster: query that node for their state")}
	}
	if !a.m.o.isDistributed() {
		return list, warnings
	}
	remote, failed, err := callReports(path).OnPeers(context.Background(), a.m.o.lease(), query)
	for _, node := range failed {
		warnings = append(warnings, fmt.Sprintf("node %s did not report its rule groups, so their state is missing", node))
	}
	if err != nil {
		warnings = append(warnings, "failed to decode the rule groups of another node: "+err.Error())
	}
	for _, r := range slices.Concat(remote...) {
		r.running = true
		list = append(list, r)
	}
	running := map[uint64]bool{}
	for _, r := range list {
		unit := r.Group.spec().unit()
		running[unit] = running[unit] || r.running
	}
	list = slices.DeleteFunc(list, func(r groupReport) bool { return !r.running && running[r.Group.spec().unit()] })
	order := func(x, y groupReport) int {
		return cmp.Or(strings.Compare(x.Group.File, y.Group.File), strings.Compare(x.Group.Name, y.Group.Name), strings.Compare(x.Group.spec().Key(), y.Group.spec().Key()))
	}
	slices.SortStableFunc(list, order)
	for i := len(list) - 1; i > 0; i-- {
		if list[i-1].Local && order(list[i-1], list[i]) == 0 {
			list[i-1].merge(&list[i])
		}
	}
	list = slices.CompactFunc(list, func(x, y groupReport) bool { return order(x, y) == 0 }) // it is local or moving
	for i, r := range list {
		if !r.running {
			list[i] = a.m.recalled(r.group.spec).report(path, f)
		}
	}
	if i := slices.IndexFunc(list, func(r groupReport) bool { return !r.running && r.problem == nil }); i >= 0 && a.m.o.Node.Active() {
		warnings = append(warnings, fmt.Sprintf("no reachable node evaluates some rule groups, such as %q, so their state is missing; retry in a few seconds", list[i].Group.Name))
	}
	return list, warnings
}
