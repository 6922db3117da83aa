// Package rollout upgrades and scales a cluster that runs as a Kubernetes StatefulSet. The Helm chart runs it
// as a Job.
//
// The StatefulSet controller cannot do this safely. Pods must start in parallel to form a quorum, and with that
// policy a rolling update stops healthy pods while another one is down. The StatefulSet therefore has the OnDelete
// strategy, and this package deletes its outdated pods.
//
// Each step is a pure function of the StatefulSet, its pods and the cluster status, so an interrupted run can
// be repeated. The exception is the deletion of a volume, which only the run that removed its node performs. A node
// has the name of its pod. Only one run per StatefulSet may be in progress.
package rollout
