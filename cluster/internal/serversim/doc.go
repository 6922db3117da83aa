// Package serversim tests whole servers in virtual time. It has no code other than tests.
//
// A simulation runs a cluster and its standby for an hour in a testing/synctest bubble, through the public API of package
// app. The servers scrape targets, receive samples from remote-write senders, evaluate rules (rules_test.go), and notify a
// model of Alertmanager. Three senders are Prometheus agents, of which one pauses and one is always late (agents_test.go). The
// fourth has no up series. A seed determines the monitored system (truth_test.go), and the faults and their victims
// (faults_test.go).
//
// The checks run afterwards, on the recorded history:
//
//   - Users' alerts must match Prometheus' evaluation of the same rules over the true samples (alerts_test.go), within the
//     allowances that the product documents (allowances_test.go).
//   - That judge must reject the same history if an alert is removed or interrupted (mutation_test.go).
//   - Each lasting fault must raise its built-in alert in time, and nothing else may raise one (pages_test.go). That
//     includes the senders that stop without being dead (silence_test.go).
//   - An SLO whose input vanishes must raise its alert in time, and an idle one must raise none (slo_test.go).
//   - Every server must have the acknowledged samples, the scrapes and the repaired rule results (samples_test.go).
//   - No rule may record an outage of the servers as a zero, or wait for its input for too long (resumption_test.go).
//
// A failure that the seeds only find by chance gets a short scenario with the same deployment (discovery_test.go,
// scenarios_test.go).
//
// Virtual time advances only while all goroutines wait, so the load of the machine cannot change a duration. The Go
// scheduler and the random timeouts of Raft are not seeded, so a failure can take several runs of its seed to recur.
//
// All servers share one clock and one heap, and use real files. The production rehearsal in cmd/strandline/e2e therefore
// has the faults that need a process: wrong clocks, pauses, full disks and memory limits.
package serversim
