// Package kafka consumes metrics from Kafka topics and stores them through the write path of package
// ingest.
//
// Delivery is at least once. An offset is marked for commit only after the samples of its record are
// durable. Decoding depends only on the record, so a record that is delivered again yields the same
// samples, which the storage ignores.
//
// A Consumer uses two clients. One is the member of the consumer group (consumer.go). The other measures
// the lag of the whole group (lag.go) and detects recreated topics (recreate.go). It keeps working while
// the member is paused or has left.
//
// Each server is a static member of the group, with a group.instance.id derived from its host name,
// data directory, node name and topics. It ends with the ID of the installation, so that members can detect
// a group that several installations share (membership.go).
//
// Partitions take turns: after two seconds, the remaining batches
// of a partition wait for the next fetch, so that slow batches do not block other topics.
//
// The methods of a Consumer are safe for concurrent use. Run waits for all of its goroutines.
package kafka
