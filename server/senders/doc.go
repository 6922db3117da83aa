// Package senders reports the senders whose targets have all stopped without stale markers.
//
// A sender is a credential together with the labels that all its series have, which are usually its external labels. The
// node that receives a write learns them from the series up (observer.go). Once a sender has written for a while, it gets a
// replicated record (record.go), which lists some of its targets as witnesses.
//
// Every node compares the records with the stored samples of these witnesses, and with the writes that it has received
// (review.go). No node needs to query another, and a restarted node or a promoted standby continues from the records.
// DESIGN.md has the rules, and the files in testdata are their scenarios.
//
// A [Service] is safe for concurrent use. It retains no memory of a batch.
package senders
