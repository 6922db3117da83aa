package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	kafkaTopic      = "metrics"
	kafkaGroup      = "strandline"
	kafkaPartitions = 6
)

// kafkaBroker is a Kafka cluster in the test's process, with one topic for remote write.
type kafkaBroker struct {
	*kfake.Cluster
	client *kgo.Client
}

func newKafka(t *testing.T) *kafkaBroker {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(kafkaPartitions, kafkaTopic))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic(kafkaTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &kafkaBroker{c, client}
}

func (k *kafkaBroker) flags() []string {
	return []string{"--kafka-brokers", k.ListenAddrs()[0], "--kafka-topics", kafkaTopic + "=remote-write", "--kafka-group", kafkaGroup}
}

// produce writes one record per partition and timestamp, starting at first. The ledger counts a sample
// as acknowledged once Kafka has it. stop returns the last timestamp.
func (k *kafkaBroker) produce(t *testing.T, l *ledger, first int64) (stop func() int64) {
	ctx, cancel := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	ms := first
	producing.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
			ms++
			for partition := range kafkaPartitions {
				body, done := l.request(partition, 5, ms)
				if k.client.ProduceSync(ctx, &kgo.Record{Partition: int32(partition), Value: body}).FirstErr() == nil {
					done()
				}
			}
		}
	})
	t.Cleanup(producing.Wait)
	return func() int64 { cancel(); producing.Wait(); return ms }
}

// awaitCommitted waits until the group has committed every record that exists now.
func (k *kafkaBroker) awaitCommitted(t *testing.T) {
	t.Helper()
	ends := k.PartitionInfos(kafkaTopic)
	await(t, "committed offsets", func() error {
		g := k.GroupInfo(kafkaGroup)
		for _, p := range ends {
			if g == nil || g.Commits[kafkaTopic][p.Partition].Offset < p.HighWatermark {
				return fmt.Errorf("partition %d ends at %d, but the group is %+v", p.Partition, p.HighWatermark, g)
			}
		}
		return nil
	})
}

// awaitMembers waits until the group has n members that all have partitions, and returns their IDs.
func (k *kafkaBroker) awaitMembers(t *testing.T, n int) (ids []string) {
	t.Helper()
	await(t, "group members", func() error {
		g := k.GroupInfo(kafkaGroup)
		if g == nil || len(g.Members) != n || g.NumAssigned() != kafkaPartitions || slices.ContainsFunc(g.Members, func(m kfake.GroupMember) bool { return m.NumAssigned() == 0 }) {
			return fmt.Errorf("%+v", g)
		}
		for _, m := range g.Members {
			ids = append(ids, m.MemberID)
		}
		return nil
	})
	return ids
}

// expire removes members from the group, so that the test need not wait for their session timeout.
// Members that are alive join again.
func (k *kafkaBroker) expire(t *testing.T, ids []string) {
	t.Helper()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = kafkaGroup
	for _, id := range ids {
		req.Members = append(req.Members, kmsg.LeaveGroupRequestMember{MemberID: id})
	}
	res, err := req.RequestWith(t.Context(), k.client)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(res.ErrorCode))
}

// awaitConsuming waits until a server has stored a record.
func awaitConsuming(t *testing.T, s *strandline) {
	t.Helper()
	await(t, "a consumed record", func() error {
		if metric(t, s, `strandline_kafka_consumed_records_total{topic="metrics"}`) == "0" {
			return errors.New("none")
		}
		return nil
	})
}

func TestKafkaKill(t *testing.T) {
	t.Parallel()
	k, l, dir, rng := newKafka(t), newLedger(), t.TempDir(), rand.New(rand.NewPCG(1, 0))
	stop := k.produce(t, l, 0)
	for round := range rounds(4, 200) {
		s := serve(t, dir, append(k.flags(), tinyFlush()...)...)
		members := k.awaitMembers(t, 1)
		awaitConsuming(t, s)
		if round%2 == 1 { // In the other rounds, the server is usually killed before its first commit.
			k.awaitCommitted(t)
		}
		time.Sleep(time.Duration(rng.IntN(20_000)) * time.Microsecond)
		s.kill(t)
		k.expire(t, members)
	}
	last := stop()
	s := serve(t, dir, k.flags()...)
	k.awaitCommitted(t)
	s.kill(t)
	require.Positive(t, l.acked())
	l.check(t, serve(t, dir).base, 0, last)
}

func TestKafkaRebalance(t *testing.T) {
	t.Parallel()
	k, l := newKafka(t), newLedger()
	c := newTrio(t, func(string) []string { return append(k.flags(), "--flush-interval=2h", "--head-bytes=256MiB") })
	stop := k.produce(t, l, 0)
	for round := range rounds(1, 30) {
		killed, stopped := round%3, (round+1)%3
		members := k.awaitMembers(t, 3)
		awaitConsuming(t, c.nodes[killed])
		c.nodes[killed].kill(t)
		if round%2 == 0 {
			k.expire(t, members)
		}
		k.awaitMembers(t, 2)
		k.ShufflePartitionLeaders()

		c.nodes[stopped].terminate(t) // The last node has no quorum.
		// It may pause before the group has rebalanced, which then waits for it.
		await(t, "the pause", func() error {
			if metric(t, c.nodes[(round+2)%3], "strandline_kafka_paused") != "1" {
				return errors.New("the node is still consuming")
			}
			return nil
		})
		for _, i := range []int{killed, stopped} {
			c.launch(t, i)
		}
		for i := range c.nodes {
			c.await(t, i)
		}
	}
	last := stop()
	k.awaitCommitted(t)
	require.Positive(t, l.acked())
	l.check(t, c.nodes[0].base, 0, last)
}

// holdPartitions joins the consumer group with a client that never consumes.
func holdPartitions(t *testing.T, d *drill) {
	k := newKafka(t)
	d.single(t, t.TempDir(), k.flags()...)
	other, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...), kgo.ConsumerGroup(kafkaGroup), kgo.ConsumeTopics(kafkaTopic))
	require.NoError(t, err)
	defer other.Close()
	k.awaitMembers(t, 2)
	for partition := range kafkaPartitions {
		body, _ := newLedger().request(partition, 1, 1)
		require.NoError(t, k.client.ProduceSync(t.Context(), &kgo.Record{Partition: int32(partition), Value: body}).FirstErr())
	}
	d.sees(t, "strandline_kafka_lag_seconds > 30") // The threshold is beyond the patience of one wait.
	d.fires(t)
}

func denyKafkaAccess(t *testing.T, d *drill) {
	k := newKafka(t)
	d.single(t, t.TempDir(), k.flags()...)
	defer k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove()
	d.fires(t)
}

func produceInvalidRecords(t *testing.T, d *drill) {
	k := newKafka(t)
	d.single(t, t.TempDir(), k.flags()...)
	defer repeat(t, func(ctx context.Context) { k.client.ProduceSync(ctx, kgo.StringRecord("up 1")) })()
	d.fires(t)
}
