package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// rewindPeriod is how long after the recreation of a topic its committed offsets are ignored. Within
// this time, all nodes have replaced their clients and the group has assigned the partitions again.
const rewindPeriod = time.Minute

// checkRecreated replaces the group member if the ID of a topic has changed. A client never reads a
// recreated topic. It can purge the topic and add it again, but franz-go advises against that.
func (c *Consumer) checkRecreated(d kadm.TopicDetail) {
	if d.Err != nil || d.ID == (kadm.TopicID{}) { // Brokers before Kafka 2.8 have no topic IDs.
		return
	}
	if old, known := c.topicIDs.Swap(d.Topic, d.ID); known && old != d.ID {
		c.recreatedAt.Store(d.Topic, time.Now())
		if stop := c.stopMember.Load(); stop != nil {
			(*stop)()
		}
		c.metrics.lagRecords.DeletePartialMatch(map[string]string{"topic": d.Topic}) // It may have fewer partitions.
		c.status.report(recreated, fmt.Errorf("topic %s; consumption restarts at its first record, and any unconsumed records of the old topic are lost", d.Topic))
	}
}

// rewind starts the newly assigned partitions of a recreated topic at their first record. Before Kafka
// 4.2, a commit has only the name of the topic, so an offset of the old topic can skip new records.
func (c *Consumer) rewind(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	for topic, partitions := range offsets {
		if at, ok := c.recreatedAt.Load(topic); ok && time.Since(at.(time.Time)) < rewindPeriod {
			for partition := range partitions {
				partitions[partition] = kgo.NewOffset().AtStart()
			}
		}
	}
	return offsets, nil
}
