package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/otlp"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// fetchBytes limits the compressed records that are fetched from each broker at a time.
	fetchBytes = 4 << 20
	// sessionTimeout is how long the partitions of a node that has crashed stay assigned to it.
	sessionTimeout = 10 * time.Second
	// pauseInterval is how often Options.Paused is polled.
	pauseInterval = 500 * time.Millisecond
	// leaveTimeout limits the time for the last commit and for leaving the group.
	leaveTimeout = 3 * time.Second
)

// Options configure a Consumer. All fields except MemoryBytes, Identify and Paused are required.
type Options struct {
	Settings *config.Kafka
	// InstanceID is unique in the group and stays the same after a restart, so that a process replaces its
	// predecessor. Otherwise, each killed process stays a member, and the group waits for it to time out.
	InstanceID string
	// Identify waits until the ID of this cluster or standalone server and its group are known. The group replaces
	// that of Settings. It returns an error only if the context is canceled.
	Identify func(context.Context) (installation, group string, err error)
	// MaxBodyBytes limits the size of a decompressed record batch, unless it is below 32 MiB.
	MaxBodyBytes int64
	// MemoryBytes limits the decompressed records, with three quarters for one batch. 0 means no limit.
	MemoryBytes int64
	// Paused keeps this node out of the group while it returns true. It is polled.
	Paused func() bool
	// Clustered makes a node that cannot store samples leave the group for a while, so that its
	// partitions move to the other nodes.
	Clustered  bool
	Ingest     *ingest.Handler
	OTLP       *otlp.Handler
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Consumer stores the records of Kafka topics.
type Consumer struct {
	o            Options
	topics       []string // sorted
	precision    time.Duration
	connection   []kgo.Opt
	monitor      *kgo.Client
	decompressor decompressor
	metrics      *metrics
	status       status
	membership   membership // set when Run starts

	topicIDs, recreatedAt sync.Map                           // kadm.TopicID and time.Time, by topic
	stopMember            atomic.Pointer[context.CancelFunc] // makes Run start a new group member

	// Tests shorten these.
	lagInterval time.Duration
	leaveAfter  time.Duration // of failing writes
	rejoinAfter time.Duration
	turn        time.Duration // for the batches of one partition in a poll, so that it cannot block the others
}

// New returns a Consumer, without connecting to Kafka. The caller must call Run once.
func New(o Options) (_ *Consumer, err error) {
	c := &Consumer{o: o, topics: slices.Sorted(maps.Keys(o.Settings.Topics)),
		lagInterval: 5 * time.Second, leaveAfter: 15 * time.Second, rejoinAfter: time.Minute, turn: 2 * time.Second}
	c.status.log = o.Logger
	if c.precision, err = ingest.ParsePrecision(o.Settings.InfluxPrecision); err != nil {
		return nil, err
	}
	if c.metrics, err = newMetrics(o.Registerer, c.topics); err != nil {
		return nil, err
	}
	if c.connection, err = connectionOptions(o.Settings, o.Logger); err != nil {
		return nil, err
	}
	c.decompressor.limit = min(max(o.MaxBodyBytes, minBatchBytes), math.MaxInt32)
	c.decompressor.memory = cmp.Or(o.MemoryBytes, math.MaxInt64)
	c.connection = append(c.connection, kgo.WithLogger(clientLogger{o.Logger}), kgo.MaxDecompressBatchBytes(int(c.decompressor.limit)))
	if c.monitor, err = kgo.NewClient(c.connection...); err != nil {
		return nil, err
	}
	// A client is the only source of a decompressor with a size limit.
	c.decompressor.inner = c.monitor.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	if o.Settings.SASLMechanism == "PLAIN" && !usesTLS(o.Settings) {
		o.Logger.Warn("SASL PLAIN sends the Kafka password unencrypted; set kafka-tls")
	}
	return c, nil
}

// Run consumes records until ctx is canceled. It then commits the offsets of the stored records and
// leaves the group. It retries after every failure.
func (c *Consumer) Run(ctx context.Context) {
	defer c.monitor.Close()
	if c.identify(ctx) != nil {
		return
	}
	var watchers sync.WaitGroup
	defer watchers.Wait()
	watchers.Go(func() { c.watchLag(ctx) })
	for c.awaitPaused(ctx, false) {
		member, stop := context.WithCancel(ctx)
		watchers.Go(func() {
			c.awaitPaused(member, true)
			stop()
		})
		c.stopMember.Store(&stop)
		if err := c.consume(member); err != nil && member.Err() == nil {
			c.o.Logger.Warn("left the Kafka consumer group so that other nodes take over", "rejoin_after", c.rejoinAfter, "err", err)
			clock.Sleep(ctx, clock.Real{}, c.rejoinAfter)
		}
		stop()
		if ctx.Err() == nil { // The next member may never receive a record that resolves the pause.
			c.setPaused(nil)
		}
	}
}

// awaitPaused waits until Options.Paused has a value. It returns false if ctx has ended.
func (c *Consumer) awaitPaused(ctx context.Context, want bool) bool {
	isPaused := func() bool { return c.o.Paused != nil && c.o.Paused() }
	for ctx.Err() == nil && isPaused() != want {
		clock.Sleep(ctx, clock.Real{}, pauseInterval)
	}
	return ctx.Err() == nil
}

// consume joins the group and stores records, until ctx is canceled or this node must leave the group.
// It returns nil if only a new client can continue.
func (c *Consumer) consume(ctx context.Context) error {
	clientCtx, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	client, err := kgo.NewClient(slices.Concat(c.connection, c.groupOptions(), []kgo.Opt{kgo.WithContext(clientCtx)})...)
	if err != nil {
		c.status.report(clientFailed, err)
		return err
	}
	defer func() {
		defer time.AfterFunc(leaveTimeout, abort).Stop()
		member, _ := client.GroupMetadata()
		client.CloseAllowingRebalance() // commits the marked offsets
		if member != "" {               // A client with an instance ID does not leave. If this fails, its session expires.
			leave := kmsg.LeaveGroupRequest{Group: c.membership.group, MemberID: member,
				Members: []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: &c.membership.instanceID}}}
			_, _ = leave.RequestWith(clientCtx, c.monitor)
		}
		c.metrics.assigned.Set(0)
	}()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c.decompressor.held.Store(c.decompressor.used.Swap(0))
		fetches.EachPartition(func(p kgo.FetchTopicPartition) { c.checkDeleted(client, &p) })
		var postponed sync.Map // kgo.EpochOffset, by partitionID
		err := c.storeAll(ctx, client, fetches, &postponed)
		if c.decompressor.held.Store(0); err != nil {
			return err
		}
		for key, next := range postponed.Range {
			id := key.(partitionID)
			client.SetOffsets(map[string]map[int32]kgo.EpochOffset{id.topic: {id.partition: next.(kgo.EpochOffset)}})
		}
		failed, deleted := false, false
		fetches.EachError(func(topic string, partition int32, err error) {
			if _, ok := postponed.Load(partitionID{topic, partition}); ok && errors.As(err, new(*kgo.ErrDecompressTooLarge)) {
				return // Skipping this batch would also skip the postponed ones.
			}
			failed = !c.handleFetchError(client, partitionID{topic, partition}, err) || failed
			deleted = deleted || errors.Is(err, kerr.UnknownTopicID)
		})
		if deleted { // The topic may have been recreated before checkRecreated first saw it.
			return nil
		}
		client.AllowRebalance()
		if failed && fetches.NumRecords() == 0 {
			clock.Sleep(ctx, clock.Real{}, time.Second)
		}
	}
}

func (c *Consumer) groupOptions() []kgo.Opt {
	count := func(partitions map[string][]int32) (n float64) {
		for _, list := range partitions {
			n += float64(len(list))
		}
		return n
	}
	return []kgo.Opt{
		kgo.ConsumerGroup(c.membership.group), kgo.ConsumeTopics(c.topics...), kgo.AdjustFetchOffsetsFn(c.rewind),
		kgo.SessionTimeout(sessionTimeout), kgo.InstanceID(c.membership.instanceID), kgo.HeartbeatInterval(time.Second),
		kgo.MetadataMaxAge(time.Minute), // finds new topics and partitions
		kgo.FetchMaxBytes(fetchBytes), kgo.WithDecompressor(&c.decompressor), kgo.WithPools(batchMarker{}),
		// Without the markers of transactions, the committed offset would never reach the end.
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.AutoCommitMarks(), kgo.AutoCommitInterval(time.Second), kgo.BlockRebalanceOnPoll(),
		kgo.AutoCommitCallback(c.checkCommit),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			if n := count(partitions); n > 0 {
				c.metrics.assigned.Add(n)
				c.o.Logger.Info("Kafka partitions assigned", "group", c.membership.group, "partitions", partitions)
			}
		}),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
			c.metrics.assigned.Sub(count(partitions))
			c.commitFailed(client.CommitMarkedOffsets(ctx))
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			c.metrics.assigned.Sub(count(partitions))
		}),
	}
}

func (c *Consumer) checkCommit(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, res *kmsg.OffsetCommitResponse, err error) {
	if err != nil {
		c.commitFailed(err)
		return
	}
	for _, topic := range res.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				c.commitFailed(err)
				return
			}
		}
	}
}

// commitFailed reports the error of a commit, unless it is nil or expected during a rebalance.
func (c *Consumer) commitFailed(err error) {
	if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, kerr.RebalanceInProgress) && !errors.Is(err, kerr.IllegalGeneration) {
		c.metrics.errors.Inc()
		c.status.report(clientFailed, fmt.Errorf("commit offsets: %w", err))
	}
}

// handleFetchError reports an error of a poll, and returns whether consumption can continue immediately.
// The records of the poll must be stored already, because it may commit past them.
func (c *Consumer) handleFetchError(client *kgo.Client, id partitionID, err error) bool {
	if errors.Is(err, errFetchFull) {
		return true
	}
	if batch, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
		next := map[string]map[int32]kgo.EpochOffset{id.topic: {id.partition: {Epoch: batch.Epoch, Offset: batch.NextOffset}}}
		client.SetOffsets(next)
		client.MarkCommitOffsets(next)
		c.metrics.skipped.WithLabelValues(id.topic, reasonInvalid).Add(float64(max(0, batch.NextOffset-batch.Offset)))
		c.status.report(skipped, fmt.Errorf("topic %s, partition %d, offsets %d to %d: the record batch is corrupt or decompresses to more than %d bytes; "+
			"send smaller batches, or raise max-body-bytes or the memory limit", id.topic, id.partition, batch.Offset, batch.NextOffset-1, min(c.decompressor.limit, c.decompressor.maxBatchMemory())))
		return true
	}
	if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok { // The client has already moved to a valid offset.
		c.status.report(lost, err)
		return true
	}
	if id.topic != "" {
		err = fmt.Errorf("topic %s, partition %d: %w", id.topic, id.partition, err)
	}
	c.metrics.errors.Inc()
	c.status.report(clientFailed, err)
	return false
}

// checkDeleted reports records that the topic's retention removed before they were consumed. The client
// silently continues at the start of the partition.
func (c *Consumer) checkDeleted(client *kgo.Client, p *kgo.FetchTopicPartition) {
	if len(p.Records) == 0 || p.Records[0].Offset == 0 || p.Records[0].Offset > p.LogStartOffset {
		return
	}
	committed := client.CommittedOffsets()[p.Topic][p.Partition].Offset
	next := max(committed, client.MarkedOffsets()[p.Topic][p.Partition].Offset)
	if first := p.Records[0].Offset; next > 0 && next < first {
		c.metrics.skipped.WithLabelValues(p.Topic, reasonDeleted).Add(float64(first - next))
		c.status.report(lost, fmt.Errorf("topic %s, partition %d, offsets %d to %d; increase the retention of the topic", p.Topic, p.Partition, next, first-1))
	}
}
