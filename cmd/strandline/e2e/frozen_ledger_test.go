package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
)

// frozenSelector matches the series of a ledger. Downsampled series and the results of rules have their own checks.
const frozenSelector = `{source="ledger"}`

// frozenLedger is what a store must contain, according to the writes and deletions that it has acknowledged.
type frozenLedger struct {
	Samples   frozenPoints      `json:"samples"`
	Exemplars frozenPoints      `json:"exemplars"`
	Metadata  map[string]string `json:"metadata"` // of the metrics whose names start with frozen_
}

// frozenPoints maps a series and a time in Unix milliseconds to a value, which is not rounded.
type frozenPoints map[string]map[int64]string

func newFrozenLedger() *frozenLedger {
	return &frozenLedger{Samples: frozenPoints{}, Exemplars: frozenPoints{}, Metadata: map[string]string{}}
}

func (p frozenPoints) set(series string, at int64, values ...any) {
	if p[series] == nil {
		p[series] = map[int64]string{}
	}
	p[series][at] = strings.TrimSpace(fmt.Sprintln(values...))
}

// frozenSeriesName omits the replica label, as queries do.
func frozenSeriesName(labels map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if name != "__name__" && name != "__replica__" {
			pairs = append(pairs, name+"="+labels[name])
		}
	}
	return labels["__name__"] + "{" + strings.Join(pairs, ",") + "}"
}

func frozenLabelMap(labels []prompb.Label) map[string]string {
	byName := map[string]string{}
	for _, l := range labels {
		byName[l.Name] = l.Value
	}
	return byName
}

// add records an acknowledged request.
func (l *frozenLedger) add(request *prompb.WriteRequest) {
	for _, m := range request.Metadata {
		l.Metadata[m.MetricFamilyName] = fmt.Sprint(strings.ToLower(m.Type.String()), "/", m.Unit, "/", m.Help)
	}

	for _, series := range request.Timeseries {
		labels := frozenLabelMap(series.Labels)
		if labels["source"] != "ledger" {
			continue
		}

		name := frozenSeriesName(labels)
		for _, s := range series.Samples {
			if !promvalue.IsStaleNaN(s.Value) {
				l.Samples.set(name, s.Timestamp, s.Value)
			}
		}
		for _, e := range series.Exemplars {
			l.Exemplars.set(name, e.Timestamp, e.Value, frozenSeriesName(frozenLabelMap(e.Labels)))
		}
		for _, sample := range series.Histograms {
			h := sample.ToFloatHistogram()
			values := []any{h.Count, h.Sum}
			for buckets := h.AllBucketIterator(); buckets.Next(); {
				if b := buckets.At(); b.Count != 0 {
					values = append(values, b.Lower, b.Upper, b.Count)
				}
			}
			l.Samples.set(name, sample.Timestamp, values...)
		}
	}
}

// remove deletes an inclusive time range from the series whose names have a prefix.
func (l *frozenLedger) remove(prefix string, from, to int64) {
	for _, points := range []frozenPoints{l.Samples, l.Exemplars} {
		for series, values := range points {
			if strings.HasPrefix(series, prefix) {
				maps.DeleteFunc(values, func(at int64, _ string) bool { return from <= at && at <= to })
			}
			if len(values) == 0 {
				delete(points, series)
			}
		}
	}
}

// frozenNumber is a float that the API has written as a string.
type frozenNumber float64

func (n *frozenNumber) UnmarshalJSON(text []byte) error {
	f, err := strconv.ParseFloat(strings.Trim(string(text), `"`), 64)
	*n = frozenNumber(f)
	return err
}

// frozenPoint is a sample in the response to a query.
type frozenPoint[V any] struct {
	Time  int64 // in Unix milliseconds
	Value V
}

func (p *frozenPoint[V]) UnmarshalJSON(text []byte) error {
	var seconds float64
	err := json.Unmarshal(text, &[]any{&seconds, &p.Value})
	p.Time = int64(math.Round(seconds * 1000))
	return err
}

// frozenSeries is a series in the response to a query.
type frozenSeries struct {
	Metric     map[string]string
	Value      *frozenPoint[frozenNumber]
	Values     []frozenPoint[frozenNumber]
	Histograms []frozenPoint[struct {
		Count, Sum frozenNumber
		Buckets    [][4]frozenNumber // the rule for the boundaries, both boundaries, and the count
	}]
}

// readFrozenLedger returns what a server has stored in the year before a time.
func readFrozenLedger(ctx context.Context, base string, end time.Time) (*frozenLedger, error) {
	var matrix struct{ Result []frozenSeries }
	var exemplars []struct {
		SeriesLabels map[string]string
		Exemplars    []struct {
			Labels    map[string]string
			Value     frozenNumber
			Timestamp float64
		}
	}
	var metadata map[string][]struct{ Type, Unit, Help string }
	if err := errors.Join(
		getJSON(ctx, base+"/api/v1/query?"+form("query", frozenSelector+"[1y]", "time", end.Unix()), &matrix),
		getJSON(ctx, base+"/api/v1/query_exemplars?"+form("query", frozenSelector, "start", end.AddDate(-1, 0, 0).Unix(), "end", end.Unix()), &exemplars),
		getJSON(ctx, base+"/api/v1/metadata", &metadata),
	); err != nil {
		return nil, err
	}

	l := newFrozenLedger()
	for _, series := range matrix.Result {
		name := frozenSeriesName(series.Metric)
		for _, p := range series.Values {
			l.Samples.set(name, p.Time, p.Value)
		}
		for _, p := range series.Histograms {
			values := []any{p.Value.Count, p.Value.Sum}
			for _, b := range p.Value.Buckets {
				values = append(values, b[1], b[2], b[3])
			}
			l.Samples.set(name, p.Time, values...)
		}
		if len(l.Samples[name]) != len(series.Values)+len(series.Histograms) {
			return nil, fmt.Errorf("the response repeats %s or one of its samples", name)
		}
	}
	for _, series := range exemplars {
		for _, e := range series.Exemplars {
			l.Exemplars.set(frozenSeriesName(series.SeriesLabels), int64(math.Round(e.Timestamp*1000)), e.Value, frozenSeriesName(e.Labels))
		}
	}
	for metric, entries := range metadata {
		if strings.HasPrefix(metric, "frozen_") {
			for _, m := range entries {
				l.Metadata[metric] += fmt.Sprint(m.Type, "/", m.Unit, "/", m.Help)
			}
		}
	}
	return l, nil
}

// compare returns the first difference of each kind between a ledger and what a server has stored.
func (l *frozenLedger) compare(stored *frozenLedger) error {
	err := errors.Join(l.Samples.compare("sample", stored.Samples), l.Exemplars.compare("exemplar", stored.Exemplars))
	for _, metric := range slices.Concat(slices.Sorted(maps.Keys(l.Metadata)), slices.Sorted(maps.Keys(stored.Metadata))) {
		if got, want := stored.Metadata[metric], l.Metadata[metric]; got != want {
			return errors.Join(err, fmt.Errorf("the metadata of %s is %q, want %q", metric, got, want))
		}
	}
	return err
}

func (p frozenPoints) compare(kind string, stored frozenPoints) error {
	for _, series := range slices.Concat(slices.Sorted(maps.Keys(p)), slices.Sorted(maps.Keys(stored))) {
		got, want := stored[series], p[series]
		if maps.Equal(got, want) {
			continue
		}
		for _, at := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
			if got[at] != want[at] {
				return fmt.Errorf("the %s of %s at %d is %q, want %q; the series has %d, want %d", kind, series, at, got[at], want[at], len(got), len(want))
			}
		}
	}
	return nil
}

func (l *frozenLedger) clone() *frozenLedger {
	c := newFrozenLedger()
	maps.Copy(c.Metadata, l.Metadata)
	for series, values := range l.Samples {
		c.Samples[series] = maps.Clone(values)
	}
	for series, values := range l.Exemplars {
		c.Exemplars[series] = maps.Clone(values)
	}
	return c
}

// awaitFrozenLedger waits until a server that receives its data from another one has exactly the contents of a ledger.
func awaitFrozenLedger(t *testing.T, s *strandline, l *frozenLedger, end time.Time) {
	t.Helper()
	await(t, "the ledger", func() error {
		stored, err := readFrozenLedger(t.Context(), s.base, end)
		if err != nil {
			return err
		}
		return l.compare(stored)
	})
}
