package app

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

// labelServer is a server for the tests of the labels that depend on the store.
type labelServer struct {
	*fixture
	stop func()
	now  int64 // the time of all samples and queries, in seconds
}

func runLabelServer(t *testing.T, dir, file string, flags ...string) labelServer {
	values := testFlags(dir, flags...)
	addr, stop := runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load([]byte(file), values) }})
	return labelServer{&fixture{t: t, url: "http://" + addr}, func() { require.NoError(t, stop()) }, time.Now().Unix()}
}

// storeWithOldLabels returns a data directory that has the defaults of version 0.8.0, and the samples of a text.
func storeWithOldLabels(t *testing.T, samples string) string {
	dir := storeCreatedAt(t, engine.LevelFloor)
	s := runLabelServer(t, dir, "otlp: {}", "replica-label", "")
	s.post(http.StatusNoContent, "/api/v1/import", samples)
	s.stop()
	return dir
}

func (s labelServer) post(status int, target, body string) string {
	s.t.Helper()
	res, text := s.request(http.MethodPost, target, body)
	require.Equal(s.t, status, res.StatusCode, text)
	return text
}

func (s labelServer) expect(query, value string) {
	s.t.Helper()
	_, text := s.request(http.MethodGet, "/api/v1/query?consistency=linearizable&query="+url.QueryEscape(query), "")
	require.Contains(s.t, text, `,"`+value+`"]`, query)
}

// writeOperatorPair sends the value 100 from both replicas of an HA pair of the Prometheus Operator.
func (s labelServer) writeOperatorPair(metric string) {
	s.t.Helper()
	for _, replica := range []string{"prometheus-k8s-0", "prometheus-k8s-1"} {
		request := prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
			Labels:  []prompb.Label{{Name: "__name__", Value: metric}, {Name: "prometheus", Value: "monitoring/k8s"}, {Name: "prometheus_replica", Value: replica}},
			Samples: []prompb.Sample{{Timestamp: s.now * 1000, Value: 100}},
		}}}
		body, err := request.Marshal()
		require.NoError(s.t, err)
		res, err := http.Post(s.url+"/api/v1/write", "application/x-protobuf", strings.NewReader(string(snappy.Encode(nil, body))))
		require.NoError(s.t, err)
		require.NoError(s.t, res.Body.Close())
		require.Equal(s.t, http.StatusNoContent, res.StatusCode)
	}
}

// readAsReplica returns the series that one replica of writeOperatorPair gets with remote read.
func (s labelServer) readAsReplica(metric string) []*prompb.TimeSeries {
	s.t.Helper()
	request := prompb.ReadRequest{Queries: []*prompb.Query{{StartTimestampMs: s.now * 1000, EndTimestampMs: s.now * 1000, Matchers: []*prompb.LabelMatcher{
		{Name: "__name__", Value: metric}, {Name: "prometheus", Value: "monitoring/k8s"}, {Name: "prometheus_replica", Value: "prometheus-k8s-1"},
	}}}}
	body, err := request.Marshal()
	require.NoError(s.t, err)

	plain, err := snappy.Decode(nil, []byte(s.post(http.StatusOK, "/api/v1/read", string(snappy.Encode(nil, body)))))
	require.NoError(s.t, err)
	var response prompb.ReadResponse
	require.NoError(s.t, response.Unmarshal(plain))
	return response.Results[0].Timeseries
}

func (s labelServer) writeInflux(status int, target string, value int) string {
	s.t.Helper()
	return s.post(status, target+"&precision=s", fmt.Sprintf("orders value=%d %d", value, s.now))
}

func TestLabelsOfNewStore(t *testing.T) {
	s := runLabelServer(t, t.TempDir(), "otlp: {promote_scope_metadata: true}")
	s.exportHosts("hosts")
	s.expect("sum(hosts)", "200")

	s.writeOperatorPair("pair")
	s.expect("sum(pair)", "100")
	s.expect(`sum(pair{__replica__=~"prometheus-k8s-."})`, "200")
	require.Len(t, s.readAsReplica("pair"), 1)

	s.writeInflux(http.StatusNoContent, "/api/v2/write?bucket=production", 500)
	s.writeInflux(http.StatusNoContent, "/api/v2/write?bucket=staging", 3)
	s.writeInflux(http.StatusNoContent, "/write?db=shop&rp=autogen", 20)
	s.writeInflux(http.StatusNoContent, "/write?db=shop&rp=hourly", 10)
	s.expect(`orders{bucket="production"}`, "500")
	s.expect(`orders{db="shop",rp=""}`, "20")
	s.expect("sum(orders)", "533")
}

func TestOlderStoreKeepsItsLabels(t *testing.T) {
	lastWeek := time.Now().AddDate(0, 0, -7).UnixMilli()
	dir := storeWithOldLabels(t, fmt.Sprintf(`pair{prometheus_replica="prometheus-k8s-0"} 1 %d`, lastWeek))
	s := runLabelServer(t, dir, "otlp: {promote_scope_metadata: true}")
	s.exportHosts("hosts")
	s.expect(`count(hosts{host_name=""})`, "1")

	s.writeOperatorPair("pair")
	s.expect(`count(pair{prometheus_replica!=""})`, "2")
	require.Len(t, s.readAsReplica("pair"), 1)

	s.writeInflux(http.StatusNoContent, "/api/v2/write?bucket=production", 500)
	require.Contains(t, s.writeInflux(http.StatusServiceUnavailable, "/api/v2/write?bucket=staging", 3), "set influx-bucket-label to true")
	s.expect(`orders{bucket=""}`, "500")
	s.await("/metrics", `outcome="other_bucket"} 1`)
	s.stop()

	s = runLabelServer(t, dir, "", "influx-bucket-label", "true", "replica-label", "prometheus_replica")
	s.expect("sum(pair)", "100")
	s.writeInflux(http.StatusNoContent, "/api/v2/write?bucket=staging&rp=hourly", 3)
	s.expect(`orders{bucket="staging",rp=""}`, "3")
}

func TestOlderStoreAdoptsOperatorReplica(t *testing.T) {
	s := runLabelServer(t, storeWithOldLabels(t, "other 1"), "")
	s.writeOperatorPair("pair")
	s.expect("sum(pair)", "100")
}

func TestOTLPSectionKeepsResourceIdentity(t *testing.T) {
	dir := storeWithOldLabels(t, "other 1")
	started := make(chan *wiring.Core, 1)
	stop := wiring.Background(func(ctx context.Context) { _ = run(ctx, testConfig(t, dir), func(s *wiring.Core) { started <- s }) })
	labels := (<-started).Labels
	require.Eventually(t, func() bool {
		defaults, err := labels.Defaults(t.Context())
		return err == nil && defaults.IdentifiesResources
	}, time.Minute, 10*time.Millisecond)
	stop()

	s := runLabelServer(t, dir, "otlp: {promote_scope_metadata: true}")
	s.exportHosts("hosts")
	s.expect("sum(hosts)", "200")
}

func TestOperatorReplicaFollowsReplicaLabel(t *testing.T) {
	for label, selector := range map[string]string{"": "prometheus_replica", "prometheus_replica": "prometheus_replica", "replica": "replica"} {
		s := runLabelServer(t, t.TempDir(), "", "replica-label", label)
		s.writeOperatorPair("pair")
		s.expect(fmt.Sprintf(`count(pair{%s!=""})`, selector), "2")
		s.stop()
	}
}

//tier:long
func TestNewClusterHasNewLabels(t *testing.T) {
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", testport.Addr(t), testport.Addr(t), testport.Addr(t))
	for _, name := range []string{"n2", "n3"} {
		c := testConfig(t, t.TempDir(), "cluster-node", name, "cluster-peers", peers, "shards", "1")
		t.Cleanup(wiring.Background(func(ctx context.Context) { _ = Run(ctx, c) }))
	}
	s := runLabelServer(t, t.TempDir(), "", "cluster-node", "n1", "cluster-peers", peers, "shards", "1")

	s.writeInflux(http.StatusNoContent, "/api/v2/write?bucket=production", 500)
	s.expect(`orders{bucket="production"}`, "500")
	s.writeOperatorPair("pair")
	s.expect("sum(pair)", "100")
}
