package rules

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/valyala/fasthttp"
)

// The requests between the nodes of a cluster. A response is JSON compressed with Snappy.
const (
	// PeerPathPrefix starts the paths that API.ServePeer handles.
	PeerPathPrefix = "/rules/"

	pathState  = PeerPathPrefix + "state"  // the query is the key of a group; returns a groupState
	pathNext   = PeerPathPrefix + "next"   // the query is the key of a group; returns the time of its next slot
	pathRules  = PeerPathPrefix + "rules"  // the query is that of /api/v1/rules; returns a list of groupReport
	pathAlerts = PeerPathPrefix + "alerts" // returns a list of groupReport

	pathAvailable = PeerPathPrefix + "available" // returns how long the storage has been available to the node
)

// groupReport is a group with either its rules or its alerts.
type groupReport struct {
	Group   groupJSON
	Alerts  []alertJSON
	Scope   string `json:",omitempty"` // with which the group was stored
	Local   bool   `json:",omitempty"` // every node reports its own alerts of the group
	running bool   // on some node
	problem error  // why this node cannot evaluate it
	group   *group // nil if the report is from another node
}

// ServePeer responds to a request that another node sent with Cluster.AskPeers.
func (a *API) ServePeer(path, query string) (status int, body []byte) {
	var err error
	switch path {
	case pathState:
		body, err = encode(a.m.releasedState(query))
	case pathNext:
		body, err = encode(a.m.localNextSlot(query))
	case pathAvailable:
		body, err = encode(a.m.o.Outages.availableFor())
	case pathRules, pathAlerts:
		var args fasthttp.Args
		args.Parse(query)
		var f filter
		if f, err = a.filterOf(&args); err != nil {
			return http.StatusBadRequest, []byte(err.Error())
		}
		var shared any
		shared, err, _ = a.responses.Do(path+"?"+query, func() (any, error) {
			return encode(slices.DeleteFunc(a.localReports(path, &f), func(r groupReport) bool { return !r.running }))
		})
		body = shared.([]byte)
	default:
		return http.StatusNotFound, nil
	}
	if err != nil {
		return http.StatusInternalServerError, []byte(err.Error())
	}
	return http.StatusOK, body
}

func encode(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	return snappy.Encode(nil, body), err
}

// localNextSlot returns the zero time unless this node evaluates the group.
func (m *Manager) localNextSlot(key string) time.Time {
	m.mu.Lock()
	r := m.mu.groups[key]
	m.mu.Unlock()
	if r == nil {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.next
}

// nextSlot returns the first slot of a group for which live evaluation can still store results. It is zero
// if no reachable node evaluates the group.
func (m *Manager) nextSlot(ctx context.Context, key string) time.Time {
	next := m.localNextSlot(key)
	if m.o.Cluster != nil {
		bodies, _ := m.o.Cluster.AskPeers(ctx, pathNext, key)
		for _, body := range bodies {
			if t := new(time.Time); decode(body, t) == nil && !t.IsZero() && (next.IsZero() || t.Before(next)) {
				next = *t
			}
		}
	}
	return next
}

func decode(body []byte, out any) error {
	body, err := snappy.Decode(nil, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, out)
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
			if rule.alerts != nil && r.problem == nil {
				r.Alerts = append(r.Alerts, alertsJSON(rule.alerts.listed())...)
			}
		}
	} else if wants(f.groups, g.spec.Name) && wants(f.files, g.spec.File) {
		r.Group = f.group(g, r.problem)
	}
	return r
}

// reports returns the groups of the whole cluster, sorted by file and name. A group that no node reports
// as running is listed if this node has it, with only the alerts that were last sent as firing.
func (a *API) reports(path string, f *filter, query string) (list []groupReport, warnings []string) {
	list = a.localReports(path, f)
	if a.m.o.Cluster == nil {
		if !a.m.evaluates() {
			warnings = []string{cmp.Or(a.NotEvaluated, "rules are evaluated by another node of the cluster: query that node for their state")}
		}
		return list, warnings
	}
	bodies, failed := a.m.o.Cluster.AskPeers(context.Background(), path, query)
	for _, node := range failed {
		warnings = append(warnings, fmt.Sprintf("node %s did not report its rule groups, so their state is missing", node))
	}
	for _, body := range bodies {
		var remote []groupReport
		if err := decode(body, &remote); err != nil {
			warnings = append(warnings, "failed to decode the rule groups of another node: "+err.Error())
		}
		for _, r := range remote {
			r.running = true
			list = append(list, r)
		}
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
	if i := slices.IndexFunc(list, func(r groupReport) bool { return !r.running && r.problem == nil }); i >= 0 {
		warnings = append(warnings, fmt.Sprintf("no reachable node evaluates some rule groups, such as %q, so their state is missing; retry in a few seconds", list[i].Group.Name))
	}
	return list, warnings
}
