package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// maxLag is the threshold of the alert StrandlineKafkaLag.
	maxLag = time.Minute
	// lagTimeout is longer than the client's dial timeout, so that its error is reported.
	lagTimeout = 15 * time.Second
	// maxObservations limits the history of each partition.
	maxObservations = 256
)

type partitionID struct {
	topic     string
	partition int32
}

// observation is the end offset of a partition at some time.
type observation struct {
	end int64
	at  time.Time
}

// backlog has the observations of a partition that are beyond its committed offset, oldest first. It
// measures lag in time without relying on the clocks of producers.
type backlog []observation

// update returns the backlog after another observation.
func (b backlog) update(committed int64, o observation) backlog {
	// An end above the current one belongs to a topic that was truncated or created again.
	b = slices.DeleteFunc(b, func(old observation) bool { return old.end <= committed || old.end > o.end })
	if o.end <= committed || len(b) > 0 && b[len(b)-1].end == o.end {
		return b
	}
	if len(b) == maxObservations { // Remove the observation that leaves the smallest gap.
		gap, best := func(i int) time.Duration { return b[i+1].at.Sub(b[i-1].at) }, 1
		for i := 2; i < len(b)-1; i++ {
			if gap(i) < gap(best) {
				best = i
			}
		}
		b = slices.Delete(b, best, best+1)
	}
	return append(b, o)
}

// watchLag measures the lag of the consumer group until ctx is canceled.
func (c *Consumer) watchLag(ctx context.Context) {
	backlogs := map[partitionID]backlog{}
	for {
		err := c.measureLag(ctx, backlogs)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("the broker closed the connection (%w); check kafka-tls and the kafka-sasl settings", err)
		}
		c.status.report(unreachable, err)
		if err == nil {
			c.metrics.up.Set(1)
			c.checkMembers(ctx)
		} else {
			c.metrics.up.Set(0)
		}
		clock.Sleep(ctx, clock.Real{}, c.lagInterval)
	}
}

// measureLag updates the lag metrics. An error in one topic does not affect the others.
func (c *Consumer) measureLag(ctx context.Context, backlogs map[partitionID]backlog) error {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	if err := c.monitor.Ping(ctx); err != nil { // Other requests are retried until the timeout, which hides the cause.
		return err
	}
	admin := kadm.NewClient(c.monitor)
	details, err := admin.ListTopics(ctx, c.topics...)
	if err != nil {
		return err
	}
	for _, d := range details {
		c.checkRecreated(d)
	}
	starts, err1 := admin.ListStartOffsets(ctx, c.topics...)
	ends, err2 := admin.ListCommittedOffsets(ctx, c.topics...) // the end of committed transactions
	now := time.Now()
	commits, err3 := admin.FetchOffsets(ctx, c.membership.group)
	if errors.Is(err3, kerr.GroupIDNotFound) { // No member has joined yet.
		err3 = nil
	}
	if err := cmp.Or(err1, err2, err3); err != nil {
		return err
	}
	var failed, late error
	for _, topic := range c.topics {
		var lag time.Duration
		if len(ends[topic]) == 0 {
			failed = fmt.Errorf("topic %s: %w", topic, kerr.UnknownTopicOrPartition)
		}
		for partition, end := range ends[topic] {
			start, commit := starts[topic][partition], commits[topic][partition]
			if err := cmp.Or(end.Err, start.Err, commit.Err); err != nil {
				failed = fmt.Errorf("topic %s: %w", topic, err)
				continue
			}
			id, next := partitionID{topic, partition}, max(start.Offset, commit.At)
			c.metrics.lagRecords.WithLabelValues(topic, strconv.Itoa(int(partition))).Set(float64(max(0, end.Offset-next)))
			if backlogs[id] = backlogs[id].update(next, observation{end.Offset, now}); len(backlogs[id]) > 0 {
				lag = max(lag, now.Sub(backlogs[id][0].at))
			}
		}
		if c.metrics.lagSeconds.WithLabelValues(topic).Set(lag.Seconds()); lag > maxLag {
			late = fmt.Errorf("records in topic %s have been waiting for %v", topic, lag.Round(time.Second))
		}
	}
	c.status.report(lagging, late)
	return failed
}
