package forward

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// peerEndpoint returns a peer that adds its samples to those of the fixture's receiver.
func (f *fixture) peerEndpoint() Endpoint {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		compressed, err := io.ReadAll(req.Body)
		if err != nil { // The sender was canceled.
			return
		}
		body, err := snappy.Decode(nil, compressed)
		assert.NoError(f.t, err)
		var write writev2.Request
		assert.NoError(f.t, write.Unmarshal(body))
		r := f.receiver
		r.mu.Lock()
		defer r.mu.Unlock()
		before := len(r.mu.samples)
		for _, s := range write.Timeseries {
			ls, err := s.ToLabels(new(labels.ScratchBuilder), write.Symbols)
			assert.NoError(f.t, err)
			for _, x := range s.Samples {
				r.mu.samples = append(r.mu.samples, sample{ls.String(), x.Timestamp})
			}
		}
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", fmt.Sprint(len(r.mu.samples)-before))
	}))
	f.t.Cleanup(server.Close)
	u, err := url.Parse(server.URL)
	require.NoError(f.t, err)
	return PeerEndpoint(u, server.Client())
}

// TestPeerGetsSamplesOfInterruptedSteps imitates elections of the metadata leader between a read and its request.
func TestPeerGetsSamplesOfInterruptedSteps(t *testing.T) {
	f := newFixture(t)
	endpoint := f.peerEndpoint()
	var failures atomic.Int32
	forwarder := f.newForwarder(Options{
		Role: func() Role { return Role{Peer: "peer"} },
		Sync: func(context.Context) error {
			if failures.Add(-1) >= 0 {
				return model.ErrUnavailable
			}
			return nil
		},
	})
	forwarder.Apply([]Endpoint{endpoint}, labels.EmptyLabels())
	start := time.Now().Add(-time.Hour)
	for i := range int32(6) {
		failures.Store(i)
		f.write(start.Add(time.Duration(i) * time.Minute))
		f.awaitDelivery()
	}
}
