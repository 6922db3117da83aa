// Package alerts manages alert subscriptions. A subscription consists of a metric or expression, a
// comparison with a threshold, and a webhook that is notified when the alert fires and when it
// resolves.
//
// The package serves /api/v1/alerts/subscribe. Subscriptions are records in a Store, which is replicated to every node of
// a cluster. The package evaluates nothing itself. The node that has the grant for them passes the subscriptions to its
// rules.Manager, which keeps their state and queues their messages with package outbox. That node also runs the
// webhook.Dispatcher, for the messages of both subscriptions and stored rules.
//
// A subscription belongs to the team of its author, and is evaluated with the author's scope.
//
// A Service is safe for concurrent use. Secrets and URL paths never appear in responses or logs.
//
// This package is not meant for embedders.
package alerts
