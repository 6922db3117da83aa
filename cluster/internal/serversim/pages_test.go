package serversim

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// pageDelay is the time that a built-in alert can take to fire, in addition to its "for".
	pageDelay = time.Minute
	// pageEndDelay is the time that it can take to resolve. An alert with several senders expires after a minute.
	pageEndDelay = time.Minute + 2*interval
)

// readBuiltInFor returns the "for" of each alerting rule.
func (d *deployment) readBuiltInFor() map[string]time.Duration {
	var data struct {
		Groups []struct {
			Rules []struct {
				Name     string
				Duration float64
			}
		}
	}
	require.NoError(d.t, d.call(http.MethodGet, d.nodes[0], "/api/v1/rules?type=alert", &data))
	waits := map[string]time.Duration{}
	for _, g := range data.Groups {
		for _, r := range g.Rules {
			waits[r.Name] = time.Duration(r.Duration * float64(time.Second))
		}
	}
	return waits
}

// blamed returns the node that a built-in alert is about, or "". The label node usually names only the observer.
func blamed(a *alertHistory) string {
	if a.labels.Get("alertname") == "StrandlineNodeDown" {
		return a.labels.Get("node")
	}
	return cmp.Or(a.labels.Get("member"), a.labels.Get("peer"))
}

func pageOf(a *alertHistory) page {
	return page{name: a.labels.Get("alertname"), cause: a.labels.Get("cause"), sender: a.labels.Get("sender")}
}

// matches reports whether an alert is the expected one. An expectation without a sender accepts any.
func (p page) matches(expected page) bool {
	expected.sender = cmp.Or(expected.sender, p.sender)
	return p == expected
}

// explains reports whether a scene can cause a built-in alert during a period. wait is the "for" of the alert.
func (s *scene) explains(a *alertHistory, active period, wait time.Duration) bool {
	if !slices.ContainsFunc(slices.Concat(s.fault.pages, s.fault.mayPage), pageOf(a).matches) {
		return false
	}
	if node := blamed(a); node != "" && !slices.Contains(s.victims, node) {
		return false
	}

	allowed := period{s.began.Add(wait), s.ended.Add(pageEndDelay)}
	if pageOf(a).name == silentPage().name {
		allowed.from = s.began.Add(minSilence)
	}
	return signal{allowed}.covers(active)
}

// isPagedBy reports whether an alert is one that a scene requires, and has fired in time and until the healing.
func (s *scene) isPagedBy(a *alertHistory, wait time.Duration) bool {
	required := period{s.began.Add(wait + pageDelay), s.healed}
	if pageOf(a) == silentPage() {
		required.from = s.began.Add(maxSilence)
	}
	return slices.Contains(s.fault.pages, pageOf(a)) && a.active.covers(required)
}

// checkBuiltInAlerts checks that each lasting fault has raised its alert, and that each alert had a cause.
func checkBuiltInAlerts(t *testing.T, h *history) {
	var builtIn []*alertHistory
	for _, key := range slices.Sorted(maps.Keys(h.alerts)) {
		if a := h.alerts[key]; isBuiltIn(a) {
			builtIn = append(builtIn, a)
			t.Log(key, a.active)
		}
	}
	for _, a := range builtIn {
		wait := h.builtInFor[a.labels.Get("alertname")]
		for _, active := range a.active {
			if !slices.ContainsFunc(h.scenes, func(s scene) bool { return s.explains(a, active, wait) }) {
				t.Errorf("no fault explains the alert %v during %v", a.labels, active)
			}
		}
	}
	for _, s := range h.scenes {
		s.fault.pages = s.requiredPages()
		isPaged := func(a *alertHistory) bool { return s.isPagedBy(a, h.builtInFor[pageOf(a).name]) }
		if len(s.fault.pages) > 0 && !slices.ContainsFunc(builtIn, isPaged) {
			t.Errorf("the fault %s at %s has not raised %+v in time and until its end", s.fault.name, clockTime(s.began), s.fault.pages)
		}
	}
}
