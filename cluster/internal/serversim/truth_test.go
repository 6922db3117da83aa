package serversim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	targetCount = 8
	queueCount  = 4 // of the sender without up

	// interval is that of the scrapes, the senders' samples and the rules.
	interval = 15 * time.Second

	// spike is the duration of a condition that must not raise an alert, and minPause the shortest time after it.
	spike    = interval
	minPause = time.Minute

	// truthDuration exceeds the duration of every simulation.
	truthDuration = 2 * simulatedTime
)

// newSignal returns a signal whose pauses and episodes have the durations that the functions return. Its first episode
// starts at first.
func newSignal(first time.Time, pause, episode func() time.Duration) (s signal) {
	for from := first; from.Sub(first) < truthDuration; {
		to := from.Add(episode())
		s = append(s, period{from, to})
		from = to.Add(pause())
	}
	return s
}

// minutes returns a function that returns random durations between two numbers of minutes.
func minutes(rng *rand.Rand, low, high time.Duration) func() time.Duration {
	return func() time.Duration { return between(rng, low*time.Minute, high*time.Minute) }
}

// truth is the state of the monitored system at any time. It is immutable.
type truth struct {
	start    time.Time
	targets  [targetCount]target
	queues   [queueCount]queue
	clusters []kubeCluster
}

type target struct{ saturated, erring, down signal }

type queue struct{ full, dropping signal }

// newTruth returns a random system. Each alert that fires does so for about two minutes or more, which exceeds the
// allowances for a takeover. Most fire for more than four, so that they also outlast a usual outage or pause.
func newTruth(rng *rand.Rand, start time.Time) *truth {
	episodes := func(pause, episode func() time.Duration) signal {
		return newSignal(start.Add(warmUp+pause()), pause, episode)
	}
	// A spike is too short for its alert, even if a fault hides the pause between two of them.
	spikeOrEpisode := func() time.Duration {
		if rng.IntN(3) > 0 {
			return spike
		}
		return minutes(rng, 3, 10)()
	}
	pause := func() time.Duration { return between(rng, minPause, 3*minPause) }

	tr := &truth{start: start}
	for i := range tr.targets {
		if i%groupCount == 0 {
			tr.targets[i].down = episodes(minutes(rng, 4, 6), minutes(rng, 5, 9))
			continue
		}
		tr.targets[i].saturated = episodes(pause, spikeOrEpisode)
		tr.targets[i].erring = episodes(minutes(rng, 4, 6), minutes(rng, 4, 8))
	}
	for i := range tr.queues {
		tr.queues[i].full = episodes(minutes(rng, 2, 4), minutes(rng, 5, 9))
		tr.queues[i].dropping = episodes(minutes(rng, 4, 6), minutes(rng, 4, 8))
	}
	tr.clusters = []kubeCluster{
		newKubeCluster(rng, start, pausingCluster),
		newKubeCluster(rng, start, healthyCluster),
		{name: lateCluster, lag: lateLag},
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
	return tr.addSLOMetrics(map[string]float64{
		"requests_total": tr.seconds(t),
		"errors_total":   target.erring.counter(t),
		"saturated":      target.saturated.gauge(t),
	}, t)
}

// queueSamples returns the samples of the sender without up.
func (tr *truth) queueSamples(t time.Time) (list []sample) {
	for i, q := range tr.queues {
		list = appendSamples(list, map[string]string{"queue": fmt.Sprint(i)}, map[string]float64{
			"messages_total":    tr.seconds(t),
			"queue_full":        q.full.gauge(t),
			"queue_drops_total": q.dropping.counter(t),
		})
	}
	return list
}

func targetLabels(i int) map[string]string {
	return map[string]string{"job": "services", "instance": fmt.Sprint("service-", i), "group": fmt.Sprint(i % groupCount)}
}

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
