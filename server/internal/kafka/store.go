package kafka

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// taskBytes is the size of record values from which further partitions go to another task.
	taskBytes = 256 << 10
	// maxTasks is the maximum number of concurrent tasks. Each counts as a large write, and they must leave most of
	// the memory for writes to HTTP requests.
	maxTasks = 8
	// minRetryDelay doubles after each failed attempt to store records, up to maxRetryDelay.
	minRetryDelay = 50 * time.Millisecond
	maxRetryDelay = 2 * time.Second
)

// task is the records that one goroutine stores, by partition. All records that a poll has of one
// partition are in the same task, so they are stored in order.
type task [][]*kgo.Record

func split(fetches kgo.Fetches) (tasks []task) {
	var partitions [][]*kgo.Record
	index := map[partitionID]int{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		id := partitionID{p.Topic, p.Partition}
		if i, ok := index[id]; ok {
			partitions[i] = slices.Concat(partitions[i], p.Records)
		} else if len(p.Records) > 0 {
			index[id], partitions = len(partitions), append(partitions, p.Records)
		}
	})
	size := taskBytes
	for _, records := range partitions {
		if size >= taskBytes {
			tasks, size = append(tasks, nil), 0
		}
		tasks[len(tasks)-1] = append(tasks[len(tasks)-1], records)
		for _, r := range records {
			size += len(r.Value)
		}
	}
	return tasks
}

// storeAll stores the records of a poll and marks their offsets for commit. It retries until it succeeds,
// which pauses consumption. It fails only if ctx is canceled or this node must leave the group.
func (c *Consumer) storeAll(ctx context.Context, client *kgo.Client, fetches kgo.Fetches, postponed *sync.Map) error {
	tasks, start := split(fetches), time.Now()
	for attempt := 1; ; attempt++ {
		var workers errgroup.Group
		workers.SetLimit(min(2*runtime.GOMAXPROCS(0), maxTasks)) // Each spends part of its time waiting for the disk.
		for i, t := range tasks {
			workers.Go(func() error {
				if err := c.store(ctx, t, postponed); err != nil {
					return err
				}
				for _, records := range t {
					client.MarkCommitRecords(records[len(records)-1])
				}
				tasks[i] = nil
				return nil
			})
		}
		err := workers.Wait()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if c.setPaused(err); err == nil || c.o.Clustered && time.Since(start) >= c.leaveAfter {
			return err
		}
		tasks = slices.DeleteFunc(tasks, func(t task) bool { return t == nil })
		clock.Sleep(ctx, clock.Real{}, clock.Backoff(minRetryDelay, maxRetryDelay, attempt))
	}
}

// setPaused reports why consumption is paused, or that it is not if err is nil.
func (c *Consumer) setPaused(err error) {
	c.status.report(paused, err)
	if err == nil {
		c.metrics.paused.Set(0)
	} else {
		c.metrics.paused.Set(1)
	}
}

// store makes the records of a task durable, except for invalid ones, which it counts and reports.
// If a partition exceeds its turn, store removes its remaining batches from t, and adds their offset to postponed.
func (c *Consumer) store(ctx context.Context, t task, postponed *sync.Map) error {
	consumed, invalid := make([]int, len(t)), make([]int, len(t))
	var firstInvalid error
	rejections, err := c.o.Ingest.WriteMessages(ctx, func(w *ingest.MessageWriter) error {
		for i, records := range t {
			format, start := c.o.Settings.Topics[records[0].Topic], time.Now()
			for k, record := range records {
				if k == 0 || record.Context != records[k-1].Context { // see batchMarker
					if k > 0 && time.Since(start) >= c.turn {
						t[i] = records[:k]
						postponed.Store(partitionID{record.Topic, record.Partition}, kgo.EpochOffset{Epoch: records[k-1].LeaderEpoch, Offset: records[k-1].Offset + 1})
						break
					}
					w.StartGroup(c.decompressor.limit)
				}
				if record.Attrs.IsControl() {
					continue
				}
				if consumed[i]++; len(record.Value) == 0 { // a tombstone
					continue
				}
				reason, err := w.Write(record.Value, func(r *ingest.Request) error { return c.decode(r, format, record) })
				if err != nil {
					return err
				}
				if reason == nil {
					continue
				}
				if invalid[i]++; firstInvalid == nil {
					firstInvalid = fmt.Errorf("topic %s (format %s), partition %d, offset %d: %w", record.Topic, format, record.Partition, record.Offset, reason)
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if firstInvalid != nil {
		c.status.report(skipped, firstInvalid)
	}
	if rejections != nil {
		c.status.report(rejected, rejections)
	}
	for i, records := range t {
		c.metrics.skipped.WithLabelValues(records[0].Topic, reasonInvalid).Add(float64(invalid[i]))
		c.metrics.consumed.WithLabelValues(records[0].Topic).Add(float64(consumed[i]))
	}
	return nil
}

// decode passes a record to the decoder of its format. The result must not depend on the current time.
func (c *Consumer) decode(r *ingest.Request, format config.KafkaFormat, record *kgo.Record) error {
	if limit := c.o.MaxBodyBytes; int64(len(record.Value)) > limit {
		return fmt.Errorf("%w: the record is larger than max-body-bytes (%d)", ingest.ErrTooLarge, limit)
	}
	timestamp := record.Timestamp.UnixMilli()
	switch format {
	case config.KafkaRemoteWrite:
		return r.StoreRemoteWrite(record.Value)
	case config.KafkaOTLP:
		contentType := "application/x-protobuf"
		if bytes.HasPrefix(record.Value, []byte("{")) {
			contentType = "application/json"
		}
		return c.o.OTLP.Store(r, contentType, record.Value, timestamp)
	case config.KafkaInflux:
		return r.StoreText(record.Value, ingest.TextOptions{Format: ingest.LineProtocol, Precision: c.precision, DefaultTimestamp: timestamp})
	case config.KafkaPrometheus:
		return r.StoreText(record.Value, ingest.TextOptions{Format: ingest.Prometheus, DefaultTimestamp: timestamp})
	}
	return r.StoreAdapterJSON(record.Value, timestamp)
}
