// Package providers tracks the state of Prometheus' service discovery, for scrape targets and for Alertmanagers.
//
// Prometheus' discovery manager runs the providers. A Set adds what the manager does not report:
//
//   - Whether a provider has delivered all its initial targets (syncprogress.go). One that has not is no evidence that
//     a target is gone, so it keeps the targets of the provider that it replaces (providers.go).
//   - The targets from before a restart, for a provider that fails afterwards (saved.go).
//   - The current errors of each provider, which Prometheus only logs (failures.go).
//   - A limit on the size of the responses to HTTP discovery (limit.go).
//
// Factory and Set are safe for concurrent use. Callers must not modify the target groups.
package providers
