package serversim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/assert"
)

// maxSenderLag is the maximum time that the sender of the queues takes to fill a batch, unless it is stalled.
const maxSenderLag = 10 * time.Second

// sender sends samples by remote write. Like Prometheus, it lags, keeps their order, and retries.
type sender struct {
	t       *testing.T
	client  *http.Client
	log     io.Writer   // receives each delivery that has taken long
	stalled atomic.Bool // it keeps its samples, and sends them later
	down    atomic.Bool // its samples are lost
}

// sample is the value of a series at the time of a scrape.
type sample struct {
	labels labels.Labels
	value  float64
}

// appendSamples appends a sample of each metric with the given labels.
func appendSamples(list []sample, others map[string]string, metrics map[string]float64) []sample {
	for name, v := range metrics {
		list = append(list, sample{labels.NewBuilder(labels.FromMap(others)).Set("__name__", name).Labels(), v})
	}
	return list
}

// startSender starts a sender that sends the samples of every interval from first on, each time after a lag.
func (d *deployment) startSender(name string, first time.Time, samples func(time.Time) []sample, lag func() time.Duration) *sender {
	s := &sender{t: d.t, client: d.client, log: createLog(d.t, d.logs, "sender-"+name)}
	d.background.Go(func() {
		for at := first; sleep(d.ctx, time.Until(at.Add(lag()))); at = at.Add(interval) {
			if !s.down.Load() {
				s.deliver(d.ctx, s.request(at, samples(at)))
			}
		}
	})
	return s
}

// deliver retries a request until it succeeds or ctx ends.
func (s *sender) deliver(ctx context.Context, body []byte) {
	began := time.Now()
	for s.stalled.Load() || !s.send(ctx, body) {
		if !sleep(ctx, time.Second) {
			return
		}
	}

	if time.Since(began) > time.Second {
		fmt.Fprintln(s.log, "a delivery has lasted", period{began, time.Now()})
	}
}

func (s *sender) request(at time.Time, samples []sample) []byte {
	var req prompb.WriteRequest
	for _, sample := range samples {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels:  prompb.FromLabels(sample.labels, nil),
			Samples: []prompb.Sample{{Timestamp: at.UnixMilli(), Value: sample.value}},
		})
	}

	data, err := req.Marshal()
	assert.NoError(s.t, err)
	return snappy.Encode(nil, data)
}

// send returns false if the request must be retried.
func (s *sender) send(ctx context.Context, body []byte) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+primaryAddr+"/api/v1/write", bytes.NewReader(body))
	if !assert.NoError(s.t, err) {
		return true
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "snappy")
	res, err := s.client.Do(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body) // only for the error message
	if res.StatusCode/100 == 4 {
		s.t.Errorf("%s a valid write was rejected permanently: %s: %s", clockTime(time.Now()), res.Status, text)
	}
	return res.StatusCode/100 != 5
}
