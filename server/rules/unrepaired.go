package rules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/server/rules/internal/repairer"
)

// maxListedCommands limits the commands in the notification about unrepaired results.
const maxListedCommands = 5

// Notifications reports the results that could not be repaired, until they have been recomputed or a day has passed.
func (b *Backfills) Notifications() []api.Notification {
	var commands []string
	var latest int64
	for _, u := range b.catalog.m.unrepairedGroups() {
		request := u.spec.recomputation(u.Span)
		request.IgnoreDeletions = u.Deleted
		if !b.service.Recomputed(request, time.UnixMilli(u.At)) {
			commands = append(commands, commandFor(request))
			latest = max(latest, u.At)
		}
	}
	if len(commands) == 0 {
		return nil
	}
	listed := commands[:min(len(commands), maxListedCommands)]
	text := "Some recorded results can be wrong or missing, because they could not be repaired after late samples or missed evaluations. " +
		"That happens if they are older than rule-repair-window, if their input was deleted, or if an edit has changed their labels or timestamps. " +
		"To recompute them, run " + strings.Join(listed, ", then ") + "."
	if more := len(commands) - len(listed); more > 0 {
		text += fmt.Sprintf(" The commands for %d more groups appear here afterwards.", more)
	}
	return []api.Notification{{Text: text, Date: time.UnixMilli(latest).UTC(), Active: true}}
}

// unrepairedGroup is a group that has, or reads, results that could not be repaired.
type unrepairedGroup struct {
	spec *GroupSpec
	repair.Unrepaired
}

// unrepairedGroups returns each such group after the ones that it reads.
func (m *Manager) unrepairedGroups() []*unrepairedGroup {
	if m.o.Store == nil {
		return nil
	}
	w := unrepairedWalk{recorders: map[string][]*GroupSpec{}, visited: map[*GroupSpec]*unrepairedGroup{}}
	w.stored = repairer.Reports(m.o.Store, m.o.Clock.Now())
	if len(w.stored) == 0 {
		return nil
	}
	groups := m.list()
	for _, g := range groups {
		for _, r := range g.spec.Rules {
			w.recorders[r.Name] = append(w.recorders[r.Name], g.spec)
		}
	}
	for _, g := range groups {
		w.visit(g.spec)
	}
	return w.list
}

type unrepairedWalk struct {
	stored    map[uint64]repair.Unrepaired // by GroupSpec.id
	recorders map[string][]*GroupSpec      // by rule name
	visited   map[*GroupSpec]*unrepairedGroup
	list      []*unrepairedGroup
}

func (w *unrepairedWalk) visit(g *GroupSpec) *unrepairedGroup {
	if known := w.visited[g]; known != nil {
		return known
	}
	found := &unrepairedGroup{spec: g, Unrepaired: w.stored[g.id()]}
	w.visited[g] = found
	for _, r := range g.Rules {
		if r.Alerting {
			continue
		}
		for _, in := range r.inputs() {
			w.addInput(found, in)
		}
	}
	if !found.Empty() {
		w.list = append(w.list, found)
	}
	return found
}

// addInput adds the slots at which a selector reads unrepaired results of other groups.
func (w *unrepairedWalk) addInput(reader *unrepairedGroup, in inputs.Selector) {
	for _, other := range w.recorders[in.Metric()] {
		if other == reader.spec || !reader.spec.mayReadResultsOf(other) || !slices.ContainsFunc(other.Rules, func(s Spec) bool { return s.mayRecord(in.Matchers) }) {
			continue
		}
		if u := w.visit(other); !u.Empty() {
			reach := reader.spec.Offset + in.Offset + in.Range.Length + other.Interval
			reader.Span = reader.Union(repair.Span{From: u.From, To: min(u.To+reach.Milliseconds(), u.At)})
			reader.At = max(reader.At, u.At)
		}
	}
}

// recomputation returns the request that recomputes some slots of a group.
func (g *GroupSpec) recomputation(slots repair.Span) BackfillRequest {
	timeOf := func(slot int64) time.Time { return time.UnixMilli(slot).Add(-g.Offset).Truncate(time.Second).UTC() }
	request := BackfillRequest{Group: g.Name, File: g.File, Team: new(""), Start: timeOf(slots.From), End: timeOf(slots.To)}
	if g.Origin != nil {
		request.Team = &g.Origin.Team
	}
	return request
}

// commandFor returns the command for a recomputation. Teams choose the names, so they are quoted for a shell.
func commandFor(r BackfillRequest) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	command := fmt.Sprintf("strandline backfill --recompute --file %s --group %s --team %s --start %s --end %s",
		quote(r.File), quote(r.Group), quote(*r.Team), r.Start.Format(time.RFC3339), r.End.Format(time.RFC3339))
	if r.IgnoreDeletions {
		command += " --ignore-deletions"
	}
	return "`" + command + "`"
}
