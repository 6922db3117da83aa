package serversim

import (
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// settleTime is the age from which a sample must be on every server.
const settleTime = time.Minute

// storedSamples are the series of a server, by metric name.
type storedSamples map[string]model.Matrix

// readSamples returns the settled samples of each server.
func (d *deployment) readSamples(start, end time.Time) map[string]storedSamples {
	stores := map[string]storedSamples{}
	for _, s := range d.servers() {
		stores[s.name] = storedSamples{}
		for _, name := range []string{"up", "requests_total", "messages_total", "messages:sum", "services:available", "services:active"} {
			params := url.Values{
				"query": {fmt.Sprintf(`%s{job!="strandline", cluster=""}[%v]`, name, model.Duration(end.Sub(start)))},
				"time":  {strconv.FormatInt(end.Add(-settleTime).Unix(), 10)},
			}
			var data struct{ Result model.Matrix }
			require.NoError(d.t, d.call(http.MethodGet, s, "/api/v1/query?"+params.Encode(), &data))
			stores[s.name][name] = data.Result
		}
	}
	return stores
}

// checkSamples compares the samples of the first node with the truth, and requires the same on the other servers.
func checkSamples(t *testing.T, h *history) {
	stored := h.stores["n1"]
	for _, name := range slices.Sorted(maps.Keys(h.stores)) {
		for metric, want := range stored {
			require.Equal(t, want.String(), h.stores[name][metric].String(), "%s on n1 and on %s", metric, name)
		}
	}
	for _, c := range []struct {
		metric string
		series int
		check  func(*history, *model.SampleStream) error
	}{
		{"messages_total", queueCount, checkSent},
		{"messages:sum", 1, checkRecorded},
		{"services:available", 1, checkAvailable},
		{"services:active", 1, checkResumption},
		{"requests_total", targetCount, checkCounter},
		{"up", targetCount, checkScrapes},
	} {
		require.Len(t, stored[c.metric], c.series, c.metric)
		for _, s := range stored[c.metric] {
			if err := c.check(h, s); err != nil {
				t.Errorf("%v: %v", s.Metric, err)
			}
		}
	}
}

// checkSent checks that a series has exactly the samples of the sender.
func checkSent(h *history, s *model.SampleStream) error {
	next := h.start
	for _, p := range s.Values {
		if !p.Timestamp.Time().Equal(next) || float64(p.Value) != h.truth.seconds(next) {
			return fmt.Errorf("expected the sample of %s, got %v at %s", clockTime(next), p.Value, clockTime(p.Timestamp.Time()))
		}
		next = next.Add(interval)
	}
	if next.Before(h.end.Add(-settleTime - time.Second)) {
		return fmt.Errorf("the samples from %s on are missing", clockTime(next))
	}
	return nil
}

// checkRecorded checks that the results of a rule have been repaired after late samples and missed evaluations.
func checkRecorded(h *history, s *model.SampleStream) error {
	for _, p := range s.Values {
		at := p.Timestamp.Time()
		if want := queueCount * h.truth.seconds(at.Truncate(interval)); float64(p.Value) != want {
			return fmt.Errorf("expected %v at %s, got %v", want, clockTime(at), p.Value)
		}
	}
	return checkGaps(h, s, nil)
}

// checkAvailable checks that a rule has not recorded an outage of Strandline as one of the targets. Some are always up.
func checkAvailable(h *history, s *model.SampleStream) error {
	var zeros []string
	for _, p := range s.Values {
		if at := p.Timestamp.Time(); p.Value == 0 && at.After(h.start.Add(warmUp)) {
			zeros = append(zeros, clockTime(at))
		}
	}
	if len(zeros) > 0 {
		return fmt.Errorf("the value is 0 at %v, but targets were up", zeros)
	}
	return nil
}

// checkCounter checks that each sample has the value of its time. The counter then never decreases.
func checkCounter(h *history, s *model.SampleStream) error {
	const maxScrapeDuration = 1 // second
	for _, p := range s.Values {
		at := p.Timestamp.Time()
		if want := h.truth.seconds(at); math.Abs(float64(p.Value)-want) > maxScrapeDuration {
			return fmt.Errorf("expected %v at %s, got %v", want, clockTime(at), p.Value)
		}
	}
	return nil
}

// checkScrapes checks that a target was reported as down only if it was, and that only faults have caused gaps.
func checkScrapes(h *history, s *model.SampleStream) error {
	var down signal
	for i := range targetCount {
		if targetLabels(i)["instance"] == string(s.Metric["instance"]) {
			down = h.truth.targets[i].down
		}
	}
	var disturbed signal
	for _, scene := range h.scenes {
		disturbed = append(disturbed, scene.disturbances()...)
		disturbed = append(disturbed, scene.scrapeMissedInMove(s)...)
	}
	for _, p := range s.Values {
		at := p.Timestamp.Time()
		scrape := period{at, at.Add(time.Second)}
		if p.Value == 0 && !slices.ContainsFunc(down, scrape.overlaps) || p.Value == 1 && down.covers(scrape) {
			return fmt.Errorf("the value at %s is %v, but the target was down during %v", clockTime(at), p.Value, down)
		}
	}
	return checkGaps(h, s, disturbed)
}

// scrapeMissedInMove returns the first single scrape that a series lacks during a fault without impact, if any.
// The targets of its victims can move to other nodes, and a scrape that is due at that moment can be missed.
func (s *scene) scrapeMissedInMove(series *model.SampleStream) []period {
	if s.fault.impact != 0 {
		return nil
	}
	moves := period{s.began, s.ended.Add(takeoverTime)}
	for i := 1; i < len(series.Values); i++ {
		gap := period{series.Values[i-1].Timestamp.Time(), series.Values[i].Timestamp.Time()}
		if gap.to.Sub(gap.from).Round(time.Second) == 2*interval && moves.contains(gap.from.Add(interval)) {
			return []period{gap}
		}
	}
	return nil
}

// checkGaps checks that a series has a sample in every interval, except during the given periods.
func checkGaps(h *history, s *model.SampleStream, excused signal) error {
	times := []time.Time{h.start.Add(warmUp)}
	for _, p := range s.Values {
		if at := p.Timestamp.Time(); at.After(times[0]) {
			times = append(times, at)
		}
	}
	times = append(times, h.end.Add(-settleTime))
	for i := 1; i < len(times); i++ {
		// A scrape can start before a fault, and be stored too late.
		missed := period{times[i-1].Add(interval + time.Second), times[i].Add(-interval)}
		if times[i].After(missed.from) && !excused.covers(missed) {
			return fmt.Errorf("there is no sample during %v", period{times[i-1], times[i]})
		}
	}
	return nil
}
