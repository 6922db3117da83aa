// Package notification decides when the alerts of a group are passed to the Alertmanager queues, and with which end time.
//
// [Sender.SendDue] follows each evaluation. [Sender.Renew] and [Sender.Announce] do not depend on evaluations or on the
// storage, so they keep alerts firing during an outage and across a move of their group.
//
// A Sender is safe for concurrent use. It starts no goroutines, does not block, and retains no alerts.
package notification
