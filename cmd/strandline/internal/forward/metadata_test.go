package forward

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/shard/model"
)

func TestMetadataIsSentIn2(t *testing.T) {
	received := make(chan metadata.Metadata, 1)
	var first sync.Once
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.True(t, strings.HasSuffix(r.Header.Get("Content-Type"), messageV2), "a 1.0 request")
		compressed, _ := io.ReadAll(r.Body)
		body, err := snappy.Decode(nil, compressed)
		assert.NoError(t, err)
		var request writev2.Request
		assert.NoError(t, request.Unmarshal(body))
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", "1")
		for _, s := range request.Timeseries {
			m, err := s.ToMetadata(request.Symbols)
			assert.NoError(t, err)
			first.Do(func() { received <- m })
		}
	}))
	t.Cleanup(server.Close)

	f := newFixture(t)
	b := model.Batch{Metadata: []model.Metadata{{Metric: "latency", Type: "histogram", Help: "Help.", Unit: "seconds"}}}
	b.Add(labels.FromStrings("__name__", "latency_bucket", "le", "1"), time.Now(), 1)
	_, err := f.db.Append(t.Context(), &b)
	require.NoError(t, err)
	var c config.RemoteWriteConfig
	require.NoError(t, yaml.UnmarshalStrict(fmt.Appendf(nil, "{url: %q, protobuf_message: %s}", server.URL, messageV2), &c))
	f.newForwarder(Options{}).Apply([]Endpoint{{Name: f.name, Config: &c}}, labels.EmptyLabels())
	f.await("the series", func() bool { return len(received) > 0 })
	require.Equal(t, metadata.Metadata{Type: "histogram", Help: "Help.", Unit: "seconds"}, <-received)
}
