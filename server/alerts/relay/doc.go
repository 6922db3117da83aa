// Package relay sends the built-in alerts and those of the operator's SLOs to the webhook of the setting alert-webhook.
//
// These alerts report that the storage or the cluster has failed, so their delivery must not depend on either. Each node has
// a Relay, which receives the repeated alerts of its rules like an Alertmanager, and turns their changes into messages in a
// webhook.LocalQueue.
//
// The nodes share a record per alert (notice.go), which has the state that the receiver knows and the undelivered messages. A node
// sends a change only if no other has recorded it, and takes over the messages that another one fails to deliver. If it
// cannot write the record, it sends the change anyway, and writes the record later. The receiver can then get a change from
// several nodes. server/webhook/FORMAT.md describes the records.
//
// A Relay is safe for concurrent use.
//
// This package is not meant for embedders.
package relay
