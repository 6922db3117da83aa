// Package alertmanagersd is the service discovery of Alertmanagers. It turns the alerting section of prometheus.yml
// into the groups for alertmanager.Sender.Set (entry.go), and updates them when discovery reports a change
// (discovery.go). It runs on every node of a cluster.
//
// It is separate from package alertmanager, so that programs which only import server/config or server/rules do not
// link the clients of Kubernetes, Consul and Docker.
package alertmanagersd
