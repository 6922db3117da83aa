package kafka

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/strandline-db/strandline/shard/model"
)

func TestFormats(t *testing.T) {
	t.Parallel()
	compressed := func(body []byte, err error) string {
		require.NoError(t, err)
		return string(snappy.Encode(nil, body))
	}
	v1 := prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{Labels: []prompb.Label{{Name: "__name__", Value: "v1"}}, Samples: []prompb.Sample{{Value: 1, Timestamp: 1000}}}}}
	v2 := writev2.Request{Symbols: []string{"", "__name__", "v2"}, Timeseries: []writev2.TimeSeries{{LabelsRefs: []uint32{1, 2}, Samples: []writev2.Sample{{Value: 2, Timestamp: 1000}}}}}
	const otlpJSON = `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"otlp","gauge":{"dataPoints":[%s]}}]}]}]}`
	metrics, err := new(pmetric.JSONUnmarshaler).UnmarshalMetrics(fmt.Appendf(nil, otlpJSON, `{"asDouble":1,"timeUnixNano":"1000000000"}`))
	require.NoError(t, err)
	otlpProto, err := new(pmetric.ProtoMarshaler).MarshalMetrics(metrics)
	require.NoError(t, err)
	valid := map[string][2]string{
		"remote-write": {compressed(v1.Marshal()), compressed(v2.Marshal())},
		"otlp":         {string(otlpProto), fmt.Sprintf(otlpJSON, `{"asDouble":2}`)},
		"influx":       {"influx value=1 1700000000", "influx value=2\nold value=1"},
		"prometheus":   {"text 1 1000", "# TYPE text gauge\ntext 2\n"},
		"adapter-json": {`{"timestamp":"1970-01-01T00:00:01Z","value":"1","name":"json","labels":{"__name__":"json"}}`, `{"value":"+Inf","name":"json"}`},
	}
	b := newBroker(t)
	var topics []string
	for format, values := range valid {
		require.NoError(t, b.CreateTopic(format, 1, nil))
		b.produce(record(format, 0, values[0]), record(format, 0, "{ not valid"), record(format, 0, ""), record(format, 0, values[1]))
		topics = append(topics, format+"="+format)
	}
	for _, group := range []string{"replay", "strandline"} {
		n := b.newNode("kafka-topics", strings.Join(topics, ","), "kafka-influx-precision", "s", "kafka-group", group).start()
		n.awaitSamples("v1 1 1000", "v2 2 1000", "otlp 1 1000", "otlp 2 5000", "influx 1 1700000000000", "influx 2 5000",
			"text 1 1000", "text 2 5000", "json 1 1000", "json +Inf 5000")
		for format := range valid {
			n.awaitMetric(n.metrics.consumed.WithLabelValues(format), 4)
			n.awaitMetric(n.metrics.skipped.WithLabelValues(format, reasonInvalid), 1)
		}
		n.awaitProblem("partition 0, offset 1: ")
		n.awaitProblem(`older than the retention`)
		require.Equal(t, 1, strings.Count(n.logged(), "skipped all or part"))
		n.stop()
	}
	for format := range valid {
		require.EqualValues(t, 4, b.committed(format, 0), "stopping commits the offsets")
	}
}

func TestCommitsOnlyStoredRecords(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	n := b.newNode("kafka-topics", "t=prometheus").start()
	b.produce(record("t", 0, "a 1"))
	n.awaitSamples("a 1 5000")
	n.failWith(model.ErrOverloaded)
	b.produce(record("t", 0, "b 1"), record("t", 0, "invalid"))
	n.awaitProblem("paused")
	n.awaitMetric(n.metrics.paused, 1)
	n.awaitMetric(n.metrics.lagRecords.WithLabelValues("t", "0"), 2)
	eventually(t, "lag in seconds", func() bool { return testutil.ToFloat64(n.metrics.lagSeconds) > 0 })
	n.stop()
	require.EqualValues(t, 1, b.committed("t", 0))

	n = b.newNode("kafka-topics", "t=prometheus")
	n.failWith(model.ErrUnavailable)
	n.start().awaitProblem("paused")
	n.failWith(nil)
	n.awaitSamples("b 1 5000")
	eventually(t, "the commit", func() bool { return b.committed("t", 0) == 3 })
	n.awaitMetric(n.metrics.lagSeconds, 0)
	n.awaitMetric(n.metrics.skipped.WithLabelValues("t", reasonInvalid), 1)
	require.NotContains(t, fmt.Sprint(n.Problems()), "paused")
}

func TestFailingNodeLeavesGroup(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(2, "t"))
	failing := b.newNode("kafka-topics", "t=prometheus")
	failing.o.Clustered, failing.leaveAfter = true, 0
	failing.failWith(model.ErrReadOnly)
	failing.start()
	healthy := b.newNode("kafka-topics", "t=prometheus").start()
	failing.awaitMetric(failing.metrics.assigned, 1)
	healthy.awaitMetric(healthy.metrics.assigned, 1)
	b.produce(record("t", 0, "a 1"), record("t", 1, "b 1"))
	healthy.awaitSamples("a 1 5000", "b 1 5000")
	failing.awaitProblem("read-only")
}

func TestNodeRejoinsGroup(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	b.produce(record("t", 0, "a 1"))
	n := b.newNode("kafka-topics", "t=prometheus")
	n.o.Clustered, n.leaveAfter, n.rejoinAfter = true, 0, 10*time.Millisecond
	n.failWith(model.ErrReadOnly)
	n.start()
	eventually(t, "leaving", func() bool { return strings.Contains(n.logged(), "left the Kafka consumer group") })
	n.failWith(nil)
	n.awaitSamples("a 1 5000")
	n.awaitMetric(n.metrics.paused, 0)
}

func TestDecompressionIsBounded(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(3, "t"))
	b.producer = b.client(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(64<<20))
	padded := func(name string, size int) string {
		return name + " 1\n" + strings.Repeat("#"+strings.Repeat(" ", 1022)+"\n", size>>10)
	}
	for _, partition := range []int32{0, 2} { // Other records follow only in partition 0.
		b.produce(record("t", partition, padded("bomb", minBatchBytes+1<<10)))
	}
	var want []string
	for i := range 8 { // One fetch has all of these batches.
		b.produce(record("t", int32(i%2), padded(fmt.Sprint("m", i), 100<<10)))
		want = append(want, fmt.Sprintf("m%d 1 5000", i))
	}
	n := b.newNode("kafka-topics", "t=prometheus")
	n.decompressor.limit = 150 << 10
	n.failWith(model.ErrOverloaded)
	n.start().awaitProblem("paused")
	require.Less(t, n.decompressor.used.Load(), int64(2*150<<10))
	n.failWith(nil)
	n.awaitSamples(want...)
	n.awaitProblem("offsets 0 to 0: the record batch is corrupt or decompresses to more than")
	n.awaitMetric(n.metrics.skipped.WithLabelValues("t", reasonInvalid), 2)
	eventually(t, "the commit", func() bool { return b.committed("t", 2) == 1 })
	require.Zero(t, testutil.ToFloat64(n.metrics.errors))

	tiny := []byte(strings.Repeat("\x0c\x00\x00\x00\x01\x01\x00", 2000))
	_, err := (&decompressor{inner: n.decompressor.inner, limit: 150 << 10, memory: 1 << 30}).Decompress(snappy.Encode(nil, tiny), kgo.CodecSnappy)
	require.ErrorIs(t, err, kgo.ErrMaxDecompress, "each record needs memory")
}

func TestMemoryLimitsFetches(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	var want []string
	for i, kib := range []int{100, 100, 100, 310, 100, 100} {
		b.produce(record("t", 0, fmt.Sprintf("m%d 1\n", i)+strings.Repeat("#"+strings.Repeat(" ", 1022)+"\n", kib)))
		if kib == 100 {
			want = append(want, fmt.Sprintf("m%d 1 5000", i))
		}
	}
	n := b.newNode("kafka-topics", "t=prometheus")
	n.decompressor.memory = 400 << 10
	n.failWith(model.ErrOverloaded)
	n.start().awaitProblem("paused")
	require.EqualValues(t, 100, n.decompressor.held.Load()>>10, "one batch fills the quarter that is not for the next batch")
	_, err := n.decompressor.Decompress(snappy.Encode(nil, []byte("x")), kgo.CodecSnappy)
	require.ErrorIs(t, err, errFetchFull, "records count until they are stored")
	n.failWith(nil)
	n.awaitSamples(want...)
	n.awaitProblem("offsets 3 to 3: the record batch is corrupt or decompresses to more than 307200 bytes")
}

func TestDeletedRecordsAreReported(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	for _, value := range []string{"a 1", "b 1"} {
		b.produce(record("t", 0, value))
	}
	require.NoError(t, b.DeleteRecords("t", 0, 1))
	n := b.newNode("kafka-topics", "t=prometheus").start()
	n.awaitSamples("b 1 5000")
	n.awaitMetric(n.metrics.consumed, 1)
	eventually(t, "the commit", func() bool { return b.committed("t", 0) == 2 })
	n.stop()
	require.Empty(t, n.Problems(), "a new group has lost nothing")

	for _, value := range []string{"c 1", "d 1", "e 1"} {
		b.produce(record("t", 0, value))
	}
	require.NoError(t, b.DeleteRecords("t", 0, 4))
	n = b.newNode("kafka-topics", "t=prometheus").start()
	n.awaitSamples("e 1 5000")
	n.awaitProblem("deleted records before they were consumed: topic t, partition 0, offsets 2 to 3")
	n.awaitMetric(n.metrics.skipped.WithLabelValues("t", reasonDeleted), 2)
}

func TestAbortedTransactionsAreNotStored(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	b.producer = b.client(kgo.TransactionalID("test"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		require.NoError(t, b.producer.BeginTransaction())
		b.produce(record("t", 0, fmt.Sprint("committed_", commit, " 1")))
		require.NoError(t, b.producer.EndTransaction(t.Context(), commit))
	}
	n := b.newNode("kafka-topics", "t=prometheus").start()
	eventually(t, "the commit", func() bool { return b.committed("t", 0) == b.PartitionInfo("t", 0).HighWatermark })
	n.awaitSamples("committed_true 1 5000")
	require.Empty(t, n.Problems())
}

func TestBrokerFailuresAreReported(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	n := b.newNode("kafka-topics", "t=prometheus,missing=otlp").start()
	b.produce(record("t", 0, "a 1"))
	n.awaitSamples("a 1 5000")
	n.awaitProblem("topic missing: UNKNOWN_TOPIC_OR_PARTITION")
	n.awaitProblem("commit offsets: GROUP_AUTHORIZATION_FAILED")
	n.awaitMetric(n.metrics.lagRecords.WithLabelValues("t", "0"), 1)
	b.Close()
	n.awaitProblem("connection refused")
	require.Zero(t, testutil.ToFloat64(n.metrics.up))
}

func TestBacklog(t *testing.T) {
	var b backlog
	for second := range int64(10_000) { // Ten records arrive per second, and five are committed.
		b = b.update(5*second, observation{10 * (second + 1), time.Unix(second, 0)})
		require.LessOrEqual(t, len(b), maxObservations)
		require.InDelta(t, second/2, b[0].at.Unix(), 1+float64(second)/20, "arrival of the first uncommitted record")
	}
	require.Len(t, b.update(0, observation{3, time.Unix(10_000, 0)}), 1, "the topic was created again")
	require.Empty(t, b.update(100_000, observation{100_000, time.Unix(10_000, 0)}))
}

func TestRecordsWithoutSamplesAreInvalid(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "otlp", "json", "rw"))
	b.produce(record("otlp", 0, `{"host":"a","load":1}`), record("otlp", 0, `{}`), record("otlp", 0, "\x12\x00"),
		record("json", 0, `{"name":"up","value":1,"tags":{"host":"a"}}`), record("rw", 0, string(snappy.Encode(nil, []byte("\x32\x00")))))
	n := b.newNode("kafka-topics", "otlp=otlp,json=adapter-json,rw=remote-write").start()
	for topic, count := range map[string]float64{"otlp": 3, "json": 1, "rw": 1} {
		n.awaitMetric(n.metrics.skipped.WithLabelValues(topic, reasonInvalid), count)
	}
	require.Empty(t, n.samples())
}

func TestRecreatedTopicIsConsumed(t *testing.T) {
	t.Parallel()
	for name, versions := range map[string]*kversion.Versions{"latest": kversion.Tip(), "commits by name": kversion.V3_9_0(), "fetches by name": kversion.V3_0_0()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBroker(t, kfake.SeedTopics(1, "t"), kfake.MaxVersions(versions))
			n := b.newNode("kafka-topics", "t=prometheus").start()
			b.produce(record("t", 0, "a 1"), record("t", 0, "b 1"))
			n.awaitSamples("a 1 5000", "b 1 5000")
			n.awaitMetric(n.metrics.up, 1)
			require.NoError(t, b.DeleteTopic("t"))
			require.NoError(t, b.CreateTopic("t", 2, nil))
			b.producer = b.client()
			b.produce(record("t", 0, "c 1"), record("t", 0, "d 1"), record("t", 0, "e 1"), record("t", 1, "f 1"))
			n.awaitSamples("a 1 5000", "b 1 5000", "c 1 5000", "d 1 5000", "e 1 5000", "f 1 5000")
			n.awaitProblem("deleted and created again: topic t")
			eventually(t, "the commits", func() bool { return b.committed("t", 0) == 3 && b.committed("t", 1) == 1 })
		})
	}
}

func TestOffsetsOfRecreatedTopicAreIgnored(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t", "other"))
	var commits kadm.Offsets
	for _, topic := range []string{"t", "other"} {
		b.produce(record(topic, 0, topic+"_first 1"), record(topic, 0, topic+"_second 1"))
		commits.AddOffset(topic, 0, 1, -1)
	}
	require.NoError(t, kadm.NewClient(b.producer).CommitAllOffsets(t.Context(), "strandline", commits))
	n := b.newNode("kafka-topics", "t=prometheus,other=prometheus")
	n.topicIDs.Store("t", kadm.TopicID{1}) // The offset of t belongs to an earlier topic.
	require.NoError(t, n.measureLag(t.Context(), map[partitionID]backlog{}))
	n.start()
	eventually(t, "the commits", func() bool { return b.committed("t", 0) == 2 && b.committed("other", 0) == 2 })
	require.Equal(t, []string{"other_second 1 5000", "t_first 1 5000", "t_second 1 5000"}, n.samples())
}

func TestRestartReplacesKilledMember(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	n := b.newNode("kafka-topics", "t=prometheus")
	// This member does not leave the group, and its session outlasts the test.
	killed := b.client(kgo.ConsumerGroup("strandline"), kgo.ConsumeTopics("t"), kgo.InstanceID(n.o.InstanceID),
		kgo.SessionTimeout(5*time.Minute), kgo.RebalanceTimeout(5*time.Minute))
	_, err := b.WaitGroupStable(t.Context(), "strandline", 1)
	require.NoError(t, err)
	killed.Close()
	require.Len(t, b.GroupInfo("strandline").Members, 1)

	b.produce(record("t", 0, "a 1"))
	n.start().awaitSamples("a 1 5000")
	n.stop()
	require.Empty(t, b.GroupInfo("strandline").Members, "a node that stops releases its partitions")
}

func TestRecordsOfBatchShareLimits(t *testing.T) {
	t.Parallel()
	z, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	defer z.Close()
	rng := rand.New(rand.NewPCG(1, 0))
	compressed := func(name string, noise int) *kgo.Record { // It decompresses to 1 MiB.
		text := name + " 1\n#"
		for range noise / 16 {
			text += fmt.Sprintf("%032x", [2]uint64{rng.Uint64(), rng.Uint64()})
		}
		return record("t", 0, string(z.EncodeAll([]byte(text+strings.Repeat(" ", 1<<20-len(text))), nil)))
	}
	b := newBroker(t, kfake.SeedTopics(1, "t"))
	b.producer = b.client(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ManualFlushing())
	for _, batch := range [][]*kgo.Record{
		{compressed("a", 8<<10), compressed("b", 8<<10), compressed("c", 8<<10), compressed("d", 8<<10), compressed("e", 8<<10)},
		{compressed("dense", 0), compressed("f", 8<<10)},
	} {
		for _, r := range batch {
			b.producer.Produce(t.Context(), r, nil)
		}
		require.NoError(t, b.producer.Flush(t.Context()))
	}
	n := b.newNode("kafka-topics", "t=prometheus")
	n.decompressor.limit = 640 << 10 // A batch can decode four times as much.
	n.start().awaitMetric(n.metrics.consumed, 7)
	n.awaitSamples("a 1 5000", "b 1 5000", "c 1 5000", "dense 1 5000", "f 1 5000")
	n.awaitMetric(n.metrics.skipped.WithLabelValues("t", reasonInvalid), 2)
	n.awaitProblem("offset 3: request is too large: the earlier records of its batch")
}

// TestPartitionsTakeTurns allows one batch per partition and poll. The last batch of the first fetch is too large.
func TestPartitionsTakeTurns(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(2, "t"))
	b.producer = b.client(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(64<<20))
	want := []string{"other 1 5000"}
	for i := range 5 {
		b.produce(record("t", 0, fmt.Sprintf("m%d 1", i)))
		want = append(want, fmt.Sprintf("m%d 1 5000", i))
	}
	b.produce(record("t", 0, strings.Repeat("#", minBatchBytes+1)))
	b.produce(record("t", 1, "other 1"))
	n := b.newNode("kafka-topics", "t=prometheus")
	n.turn = 0
	n.start().awaitSamples(want...)
	eventually(t, "the commit", func() bool { return b.committed("t", 0) == 6 && b.committed("t", 1) == 1 })
	n.awaitMetric(n.metrics.consumed, 6)
	n.awaitMetric(n.metrics.skipped.WithLabelValues("t", reasonInvalid), 1)
	n.mu.Lock()
	defer n.mu.Unlock()
	require.GreaterOrEqual(t, n.mu.writes, 5, "each turn is one write")
}

func TestStandbyTakesOverPartitions(t *testing.T) {
	t.Parallel()
	b := newBroker(t, kfake.SeedTopics(2, "t"))
	var promoted atomic.Bool
	standby := b.newNode("kafka-topics", "t=prometheus")
	standby.o.Paused = func() bool { return !promoted.Load() }
	standby.start()
	primary := b.newNode("kafka-topics", "t=prometheus")
	primary.o.Paused = promoted.Load
	primary.start()
	b.produce(record("t", 0, "a 1"), record("t", 1, "b 1"))
	primary.awaitSamples("a 1 5000", "b 1 5000")
	eventually(t, "the commits", func() bool { return b.committed("t", 0) == 1 && b.committed("t", 1) == 1 })

	promoted.Store(true)
	standby.awaitMetric(standby.metrics.assigned, 2)
	b.produce(record("t", 0, "c 1"), record("t", 1, "d 1"))
	standby.awaitSamples("c 1 5000", "d 1 5000")
}
