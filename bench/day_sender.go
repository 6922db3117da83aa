package main

import (
	"context"
	"slices"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

// These are the defaults of batch_send_deadline and max_samples_per_send in Prometheus.
const (
	daySendInterval   = 5 * time.Second
	daySamplesPerSend = 2000
)

// daySender sends the samples of each daySendInterval at its end, so they are 0 to 5 seconds old, plus the delay.
type daySender struct {
	data   *workload.KubernetesCluster
	delay  time.Duration
	prefix string // of all metric names
	queue  []dayRequest
}

type dayRequest struct {
	due  time.Time
	body []byte
}

// newLateSender returns a sender that is always five minutes behind, and whose metrics no rule reads.
func newLateSender(pods int, now time.Time) *daySender {
	const delay = 5 * time.Minute
	data := workload.NewKubernetesCluster(workload.KubernetesOptions{
		Pods: pods, Lifetime: 3 * time.Hour, Span: delay, Interval: dayInterval, Lanes: 1, End: now,
	})
	return &daySender{data: data, delay: delay, prefix: "late_"}
}

// run writes the requests that are due before end, each at its time. A later call continues with the next one.
func (s *daySender) run(ctx context.Context, end time.Time, write func(context.Context, []byte) error) error {
	for {
		if len(s.queue) == 0 {
			if err := s.scrape(); err != nil {
				return err
			}
		}
		next := s.queue[0]
		if !next.due.Before(end) {
			return nil
		}
		if !clock.Sleep(ctx, clock.Real{}, time.Until(next.due)) {
			return ctx.Err()
		}
		if err := write(ctx, next.body); err != nil {
			return err
		}
		s.queue = s.queue[1:]
	}
}

// scrape queues the requests of the next scrape interval.
func (s *daySender) scrape() error {
	start := s.data.Time()
	var parts [dayInterval / daySendInterval][]prompb.TimeSeries
	err := s.data.Scrape(1, func(_, _ int, body []byte) error {
		list, err := decodeDayBody(body)
		for _, series := range list {
			name := slices.IndexFunc(series.Labels, func(l prompb.Label) bool { return l.Name == "__name__" })
			series.Labels[name].Value = s.prefix + series.Labels[name].Value
			i := time.UnixMilli(series.Samples[0].Timestamp).Sub(start) / daySendInterval
			parts[i] = append(parts[i], series)
		}
		return err
	})
	if err != nil {
		return err
	}
	due := start.Add(s.delay)
	for _, part := range parts {
		due = due.Add(daySendInterval)
		for list := range slices.Chunk(part, daySamplesPerSend) {
			raw, err := (&prompb.WriteRequest{Timeseries: list}).Marshal()
			if err != nil {
				return err
			}
			s.queue = append(s.queue, dayRequest{due: due, body: snappy.Encode(nil, raw)})
		}
	}
	return nil
}

func decodeDayBody(body []byte) ([]prompb.TimeSeries, error) {
	raw, err := snappy.Decode(nil, body)
	if err != nil {
		return nil, err
	}
	var decoded prompb.WriteRequest
	if err := decoded.Unmarshal(raw); err != nil {
		return nil, err
	}
	return decoded.Timeseries, nil
}
