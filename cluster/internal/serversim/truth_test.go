package serversim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	targetCount = 8
	groupCount  = 4 // rule groups, between which the targets are divided
	queueCount  = 4 // series of the sender

	// interval is that of the scrapes, the sender's samples and the rules.
	interval = 15 * time.Second
	// longestFor is the longest "for" of the users' rules.
	longestFor = time.Minute

	// spike is the duration of a condition that must not raise an alert, and minPause the shortest time after it.
	spike    = interval
	minPause = time.Minute

	// rateRange is the range of the rates in the users' rules.
	rateRange = 2 * time.Minute

	// truthDuration exceeds the duration of every simulation.
	truthDuration = 2 * simulatedTime
)

// userRules returns the rule file. Its thresholds are far from the true values, so the results do not depend on the
// offset of the scrapes.
func userRules() string {
	var file strings.Builder
	file.WriteString("groups:\n")
	for group := range groupCount {
		fmt.Fprintf(&file, `
- name: services-%d
  rules:
  - {alert: Saturated, expr: 'saturated{group="%[1]d"} == 1', for: 1m}
  - {alert: TargetDown, expr: 'up{group="%[1]d"} == 0', for: 1m}
  - {alert: NoTraffic, expr: 'rate(requests_total{group="%[1]d"}[2m]) == 0'}
  - {record: "errors:rate2m", expr: 'rate(errors_total{group="%[1]d"}[2m])'}
  - {alert: Errors, expr: 'errors:rate2m{group="%[1]d"} > 0', for: 30s}
`, group)
	}
	file.WriteString(`
- name: fleet
  rules:
  - {alert: TargetsMissing, expr: 'count(up{job="services"}) < ` + fmt.Sprint(targetCount) + `', for: 30s}
  - {alert: Deployed, expr: 'count(count by (group) (up{job="services"})) > 0'}
- name: queues
  rules:
  - {record: "messages:sum", expr: 'sum(messages_total)'}
  - {alert: QueueFull, expr: 'queue_full == 1', for: 1m}
`)
	return file.String()
}

// signal is the periods in which a condition holds.
type signal []period

func (s signal) at(t time.Time) bool {
	return slices.ContainsFunc(s, func(p period) bool { return p.contains(t) })
}

// gauge returns 1 while the condition holds, and otherwise 0.
func (s signal) gauge(t time.Time) float64 {
	if s.at(t) {
		return 1
	}
	return 0
}

// counter returns the number of seconds for which the condition has held.
func (s signal) counter(t time.Time) (seconds float64) {
	for _, p := range s {
		seconds += max(0, min(t.Sub(p.from), p.to.Sub(p.from))).Seconds()
	}
	return seconds
}

// newSignal returns a signal whose pauses and episodes have the durations that the functions return.
func newSignal(start time.Time, pause, episode func() time.Duration) (s signal) {
	for t := start.Add(warmUp); t.Sub(start) < truthDuration; {
		from := t.Add(pause())
		t = from.Add(episode())
		s = append(s, period{from, t})
	}
	return s
}

// truth is the state of the monitored system at any time. It is immutable.
type truth struct {
	start   time.Time
	targets [targetCount]target
	queues  [queueCount]signal // when each is full
}

type target struct{ saturated, erring, down signal }

func newTruth(rng *rand.Rand, start time.Time) *truth {
	minutes := func(low, high time.Duration) func() time.Duration {
		return func() time.Duration { return between(rng, low*time.Minute, high*time.Minute) }
	}
	// A spike is too short for its alert, even if a fault hides the pause between two of them.
	spikeOrEpisode := func() time.Duration {
		if rng.IntN(3) > 0 {
			return spike
		}
		return minutes(2, 10)()
	}
	pause := func() time.Duration { return between(rng, minPause, 3*minPause) }
	tr := &truth{start: start}
	for i := range tr.targets {
		tr.targets[i].saturated = newSignal(start, pause, spikeOrEpisode)
		tr.targets[i].erring = newSignal(start, minutes(4, 8), minutes(2, 8))
		if i%groupCount == 0 {
			tr.targets[i] = target{down: newSignal(start, minutes(4, 8), minutes(3, 8))}
		}
	}
	for i := range tr.queues {
		tr.queues[i] = newSignal(start, minutes(2, 6), minutes(2, 8))
	}
	return tr
}

// seconds is the value of the counters that always grow. It identifies the time at which a sample was taken.
func (tr *truth) seconds(t time.Time) float64 { return t.Sub(tr.start).Seconds() }

// scrape returns the metrics of a target, or nil if it is down.
func (tr *truth) scrape(i int, t time.Time) map[string]float64 {
	target := &tr.targets[i]
	if target.down.at(t) {
		return nil
	}
	return map[string]float64{
		"requests_total": tr.seconds(t),
		"errors_total":   target.erring.counter(t),
		"saturated":      target.saturated.gauge(t),
	}
}

// queue returns the metrics that the sender has for a queue.
func (tr *truth) queue(i int, t time.Time) map[string]float64 {
	return map[string]float64{"messages_total": tr.seconds(t), "queue_full": tr.queues[i].gauge(t)}
}

func targetLabels(i int) map[string]string {
	return map[string]string{"job": "services", "instance": fmt.Sprint("service-", i), "group": fmt.Sprint(i % groupCount)}
}

func queueLabels(i int) map[string]string { return map[string]string{"queue": fmt.Sprint(i)} }

// targetServer serves the targets, and the HTTP discovery service that lists them.
type targetServer struct {
	*http.ServeMux
	// discoveryDelay is the time that the discovery service takes to respond.
	discoveryDelay atomic.Int64
}

func newTargetServer(tr *truth) *targetServer {
	s := &targetServer{ServeMux: http.NewServeMux()}
	var groups []map[string]any
	for i := range targetCount {
		path := fmt.Sprint("/metrics/", i)
		labels := targetLabels(i)
		labels["__metrics_path__"] = path
		groups = append(groups, map[string]any{"targets": []string{targetsAddr}, "labels": labels})
		s.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { writeMetrics(w, tr.scrape(i, time.Now())) })
	}
	s.HandleFunc("/discovery", func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(time.Duration(s.discoveryDelay.Load())):
			writeJSON(w, groups)
		case <-r.Context().Done():
		}
	})
	return s
}

func writeMetrics(w http.ResponseWriter, metrics map[string]float64) {
	if metrics == nil {
		http.Error(w, "the target is down", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	for name, v := range metrics {
		fmt.Fprintln(w, name, v)
	}
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // the client may have been killed
}
