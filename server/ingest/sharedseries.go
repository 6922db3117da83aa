package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/internal/interleaving"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// This file keeps a series that several senders share to the samples of one of them:
//
//  1. The storage reports the series whose new samples are irregular, and sharedTable counts these reports.
//  2. After several reports, inspectIrregular reads the series and passes it to package interleaving.
//  3. If the series is shared, rejectOtherSenders compares each later sample with the stored ones.
//
// The samples are read from the storage, because it is the only place that has the writes of all nodes.

var errSharedSeries = errors.New("several senders write to the same series, so only the samples of one are stored; " +
	"give each Prometheus or agent its own external labels, and each OpenTelemetry process its own service.instance.id")

// evidencePeriod is how far back a series is inspected, in milliseconds. It is enough for intervals of five minutes.
const evidencePeriod = 30 * 60_000

// inspectIrregular finds the shared series among those that the storage has reported for a batch.
func (r *Request) inspectIrregular(ctx context.Context, b *model.Batch, irregular [][]byte) {
	h := r.h
	reader := h.storedSamples.Load()
	if r.source == notLive || reader == nil || len(irregular) == 0 {
		return
	}
	due := h.shared.countIrregular(irregular, h.o.Clock.Now())
	if len(due) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, checkReadTimeout)
	defer cancel()
	newest := timeRangeOf(b, b.Series...).MaxT
	within := model.TimeRange{MinT: newest - evidencePeriod, MaxT: newest}
	cols := model.Columns{Context: ctx}
	err := eachStored(ctx, *reader, due, within, func(stored model.Series, key []byte) error {
		samples, err := readComparable(stored, &cols)
		if err != nil {
			return err
		}

		now := h.o.Clock.Now()
		target := targetKey(key)
		_, targetIsShared := h.shared.get(target, now)
		isCounter := model.HasCounterName(key) || len(cols.Hist) > 0
		sharing, isShared := interleaving.Detect(interleaving.Series{Samples: samples, Counter: isCounter, TargetIsShared: targetIsShared})
		if !isShared || !sharing.ByStart && isDeclaredGauge(ctx, *reader, string(model.KeyValue(key, metricName))) {
			return nil
		}

		h.shared.add(key, sharedSeries{Sharing: sharing, since: samples[len(samples)-1].T}, now)
		if len(target) > 0 && !targetIsShared {
			h.shared.add(target, sharedSeries{}, now)
		}
		r.reportSharedKey(key)
		return nil
	})
	if err != nil { // The series are inspected again after more reports.
		h.o.Logger.DebugContext(ctx, "failed to check series for several senders", "err", err)
	}
}

// targetKey returns the labels that all series of a scrape target have, in a form that is not the key of any series. It
// returns nil if a series has neither an instance nor a job.
func targetKey(key []byte) []byte {
	instance := model.KeyValue(key, "instance")
	job := model.KeyValue(key, "job")
	if len(instance)+len(job) == 0 {
		return nil
	}

	separator := []byte{0xff}
	return slices.Concat(separator, instance, separator, job)
}

// isDeclaredGauge reports whether the metadata of a metric contradicts a name that suggests a counter.
func isDeclaredGauge(ctx context.Context, r model.Reader, metric string) bool {
	entries, _ := r.Metadata(ctx, metric) // Without metadata, the name decides.
	return slices.ContainsFunc(entries, func(m model.Metadata) bool { return strings.HasPrefix(m.Type, "gauge") })
}

// sharedWrite is a shared series in a batch.
type sharedWrite struct {
	sharedSeries
	key    []byte
	stored []interleaving.Sample
}

// rejectOtherSenders rejects the samples of shared series that are not from the sender that keeps them.
func (r *Request) rejectOtherSenders(ctx context.Context, w *stagedBatch) {
	h := r.h
	if r.source == notLive || h.shared.isEmpty() {
		return
	}

	now := h.o.Clock.Now()
	byPosition := map[int]*sharedWrite{}
	byKey := map[string]*sharedWrite{}
	within := timeRangeOf(w.Batch)
	for i, s := range w.Series {
		key := canonicalOrNil(s.Key)
		shared, isShared := h.shared.get(key, now)
		if !isShared {
			continue
		}

		// Earlier samples are already mixed, and can be corrections.
		written := timeRangeOf(w.Batch, s)
		if written.MaxT <= shared.since {
			continue
		}
		within.MinT = min(within.MinT, max(written.MinT, shared.since)-shared.Hold)
		within.MaxT = max(within.MaxT, written.MaxT+shared.Hold) // A later sample shows that this one is a correction.

		byPosition[i] = cmp.Or(byKey[string(key)], &sharedWrite{sharedSeries: shared, key: key})
		byKey[string(key)] = byPosition[i]
	}
	if len(byKey) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, checkReadTimeout)
	defer cancel()
	cols := model.Columns{Context: ctx}
	err := eachStored(ctx, *h.storedSamples.Load(), byKey, within, func(stored model.Series, s *sharedWrite) (err error) {
		s.stored, err = readComparable(stored, &cols)
		return err
	})
	if err != nil {
		h.o.Logger.DebugContext(ctx, "failed to check series for several senders", "err", err)
		return
	}

	first := w.rejectSamples(errSharedSeries, func(series int, x interleaving.Sample) bool {
		s := byPosition[series]
		switch {
		case s == nil || x.T <= s.since:
			return false
		case s.Rejects(s.stored, x):
			h.shared.add(s.key, s.sharedSeries, now)
			return true
		case s.HasEnded(s.stored, x.T):
			h.shared.remove(s.key)
		}
		return false
	})
	if first >= 0 {
		r.reportSharedKey(byPosition[first].key)
	}
}

// canonicalOrNil returns the key under which a series is stored, or nil if the storage will reject it.
func canonicalOrNil(key []byte) []byte {
	if model.CheckKey(key) == nil {
		return key
	}
	canonical, _ := model.CanonicalKey(nil, key)
	return canonical
}

// readComparable returns the samples of a series that package interleaving can compare.
func readComparable(s model.Series, cols *model.Columns) (samples []interleaving.Sample, _ error) {
	cols.Reset()
	if err := s.Read(cols); err != nil {
		return nil, err
	}

	add := func(x interleaving.Sample, storedStart int64) {
		if !temporality.IsDelta(storedStart) {
			samples = append(samples, x)
		}
	}
	for i, t := range cols.T {
		var start int64
		if len(cols.ST) > 0 {
			start = cols.ST[i]
		}
		add(floatSample(t, start, cols.V[i]), start)
	}
	for _, h := range cols.Hist {
		add(histogramSample(h), h.ST)
	}
	slices.SortFunc(samples, func(x, y interleaving.Sample) int { return cmp.Compare(x.T, y.T) })

	// A stale marker ends the series, so any sender can continue it.
	for i, x := range slices.Backward(samples) {
		if math.IsNaN(x.V) {
			return samples[i+1:], nil
		}
	}
	return samples, nil
}

func (r *Request) reportSharedKey(key []byte) {
	r.ReportSharedSeries(fmt.Sprintf("%s: %v", keyText(key), errSharedSeries))
}

// sharedReportLife is how long a shared series is reported after the last request that showed it. It exceeds the longest
// usual interval of a sender.
const sharedReportLife = 6 * time.Minute

// sharedReport describes a series that several senders share. It is immutable.
type sharedReport struct {
	text        string
	since, last time.Time
}

// ReportSharedSeries records a text for Handler.SharedSeries.
func (r *Request) ReportSharedSeries(text string) {
	now := r.h.o.Clock.Now()
	report := &sharedReport{text: text, since: now, last: now}
	if previous, since := r.h.SharedSeries(); previous != "" {
		report.since = since
	}
	r.h.sharedReport.Store(report)
}

// SharedSeries describes a series that several senders have recently written to, with the remedy. It also returns since
// when there have been such series. The text is empty if there are none.
func (h *Handler) SharedSeries() (text string, since time.Time) {
	r := h.sharedReport.Load()
	if r == nil || h.o.Clock.Now().Sub(r.last) >= sharedReportLife {
		return "", time.Time{}
	}
	return r.text, r.since
}
