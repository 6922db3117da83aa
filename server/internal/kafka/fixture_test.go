package kafka

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/otlp"
	"github.com/strandline-db/strandline/shard/model"
)

// These tests compile a Kafka broker, and many wait for its rebalances.
//
//tier:long
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, time.Minute, 5*time.Millisecond, what)
}

// broker is a Kafka cluster with a producer.
type broker struct {
	*kfake.Cluster
	t        *testing.T
	producer *kgo.Client
}

func newBroker(t *testing.T, opts ...kfake.Opt) *broker {
	c, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1))...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	b := &broker{Cluster: c, t: t}
	b.producer = b.client()
	return b
}

func (b *broker) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	require.NoError(b.t, err)
	b.t.Cleanup(c.Close)
	return c
}

// record returns a record with the timestamp 5000.
func record(topic string, partition int32, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value), Timestamp: time.UnixMilli(5000)}
}

func (b *broker) produce(records ...*kgo.Record) {
	require.NoError(b.t, b.producer.ProduceSync(b.t.Context(), records...).FirstErr())
}

func (b *broker) committed(topic string, partition int32) int64 {
	if g := b.GroupInfo("strandline"); g != nil {
		return g.Commits[topic][partition].Offset
	}
	return 0
}

// node is a Consumer with a storage in memory and a log.
type node struct {
	*Consumer
	t    *testing.T
	stop func()
	mu   struct {
		sync.Mutex
		samples map[string]bool // "name value timestamp"
		err     error           // of every write
		writes  int
		log     bytes.Buffer
	}
}

// newNode returns a node with the given names and values of flags.
func (b *broker) newNode(flags ...string) *node {
	n, values := &node{t: b.t}, map[string]string{"kafka-brokers": b.ListenAddrs()[0]}
	for pair := range slices.Chunk(flags, 2) {
		values[pair[0]] = pair[1]
	}
	c, err := config.Load(nil, values)
	require.NoError(b.t, err)
	n.mu.samples = map[string]bool{}
	in, err := ingest.New(n, nil)
	require.NoError(b.t, err)
	n.Consumer, err = New(Options{Settings: &c.Kafka, InstanceID: rand.Text(), MaxBodyBytes: c.MaxBodyBytes, Ingest: in, OTLP: otlp.New(in, nil),
		Logger: slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelDebug})), Registerer: prometheus.NewRegistry()})
	require.NoError(b.t, err)
	n.lagInterval = 20 * time.Millisecond
	return n
}

func (n *node) start() *node {
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	n.stop = func() { cancel(); running.Wait() }
	n.t.Cleanup(func() {
		if n.stop(); n.t.Failed() {
			n.t.Logf("%v\n%.5000s", n.Problems(), n.logged())
		}
	})
	return n
}

// Append implements ingest.Appender. It rejects the metric "old".
func (n *node) Append(_ context.Context, b *model.Batch) (res model.AppendResult, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.err != nil {
		return res, n.mu.err
	}
	n.mu.writes++
	for i, s := range b.Series {
		if string(model.KeyValue(s.Key, "__name__")) == "old" {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: model.ErrTooOld})
			continue
		}
		for k := s.From; k < s.To; k++ {
			n.mu.samples[fmt.Sprintf("%s %v %d", model.KeyValue(s.Key, "__name__"), b.V[k], b.T[k])] = true
		}
	}
	return res, nil
}

// Write implements io.Writer for the log.
func (n *node) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.log.Write(p)
}

func (n *node) logged() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.log.String()
}

func (n *node) failWith(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.err = err
}

func (n *node) samples() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Sorted(maps.Keys(n.mu.samples))
}

func (n *node) awaitSamples(want ...string) {
	n.t.Helper()
	eventually(n.t, "samples", func() bool { return len(n.samples()) >= len(want) })
	require.ElementsMatch(n.t, want, n.samples())
}

func (n *node) awaitProblem(text string) {
	n.t.Helper()
	eventually(n.t, text, func() bool { return strings.Contains(fmt.Sprint(n.Problems()), text) })
}

func (n *node) awaitMetric(c prometheus.Collector, want float64) {
	n.t.Helper()
	eventually(n.t, fmt.Sprint("the value ", want), func() bool { return testutil.ToFloat64(c) == want })
}
