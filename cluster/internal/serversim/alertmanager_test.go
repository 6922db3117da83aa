package serversim

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// alertmanager is a model of Alertmanager that records when each alert was active. As in the real one, the latest
// notification sets the end of an alert, and a restart loses all alerts.
type alertmanager struct {
	*http.ServeMux
	log io.Writer // receives each notification
	mu  struct {
		sync.Mutex
		started time.Time
		alerts  map[string]*alertHistory
	}
}

type alertHistory struct {
	labels labels.Labels
	active signal // ascending; the last period can end in the future
}

// notification is an alert in Alertmanager's API.
type notification struct {
	Labels labels.Labels `json:"labels"`
	EndsAt time.Time     `json:"endsAt"`
}

func newAlertmanager(log io.Writer) *alertmanager {
	m := &alertmanager{ServeMux: http.NewServeMux(), log: log}
	m.mu.started = time.Now()
	m.mu.alerts = map[string]*alertHistory{}
	m.HandleFunc("POST /api/v2/alerts", m.receive)
	m.HandleFunc("GET /api/v2/alerts", m.list)
	m.HandleFunc("GET /api/v2/status", m.status)
	return m
}

func (m *alertmanager) receive(w http.ResponseWriter, r *http.Request) {
	var list []notification
	if err := json.NewDecoder(r.Body).Decode(&list); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range list {
		key := n.Labels.String()
		fmt.Fprintln(m.log, clockTime(time.Now()), r.RemoteAddr, key, "ends at", clockTime(n.EndsAt))
		if m.mu.alerts[key] == nil {
			m.mu.alerts[key] = &alertHistory{labels: n.Labels}
		}
		m.mu.alerts[key].setEnd(time.Now(), n.EndsAt)
	}
}

// setEnd makes an alert active until end, or resolves it if that has passed.
func (a *alertHistory) setEnd(now, end time.Time) {
	if end.Before(now) {
		end = now
	}
	if a.active.at(now) {
		a.active[len(a.active)-1].to = end
	} else if end.After(now) {
		a.active = append(a.active, period{now, end})
	}
}

func (m *alertmanager) list(w http.ResponseWriter, _ *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := []notification{}
	for _, a := range m.mu.alerts {
		if a.active.at(time.Now()) {
			list = append(list, notification{Labels: a.labels, EndsAt: a.active[len(a.active)-1].to})
		}
	}
	writeJSON(w, list)
}

func (m *alertmanager) status(w http.ResponseWriter, _ *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	writeJSON(w, map[string]time.Time{"uptime": m.mu.started})
}

func (m *alertmanager) restart() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.started = time.Now()
	for _, a := range m.mu.alerts {
		a.setEnd(m.mu.started, m.mu.started)
	}
}

// history returns the alerts so far, and starts a new record.
func (m *alertmanager) history() map[string]*alertHistory {
	m.mu.Lock()
	defer m.mu.Unlock()
	alerts := m.mu.alerts
	m.mu.alerts = map[string]*alertHistory{}
	return alerts
}
