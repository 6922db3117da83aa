// Package alertmanager sends alerts to Alertmanagers and manages their silences, using version 2 of their API.
//
// Alerts are queued per Alertmanager and posted in batches. A failed request is retried a few times
// with increasing backoff. The queues are not persisted: the caller resends an alert as long as it
// fires, and an Alertmanager that receives no update resolves the alert at its end time.
//
// [Sender.Problem] reports whether alerts can be delivered. Each Alertmanager is probed with an empty list of
// alerts, so the result is also current while there is nothing to send (health.go).
//
// [Sender.Set] replaces the Alertmanagers after a reload or a change in service discovery. Each [Group] has its
// own HTTP client and alert relabeling rules.
//
// A Sender is safe for concurrent use. Its default client ignores proxy environment variables. It never
// logs a body or a password. It follows 307 and 308 redirects for alerts, and none for other requests.
//
// This package is not meant for embedders.
package alertmanager
