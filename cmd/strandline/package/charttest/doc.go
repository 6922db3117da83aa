// Package charttest tests the Helm chart. `make test-kubernetes` installs the tools and runs it in private
// network, mount and PID namespaces; otherwise its tests are skipped.
//
// Helm, etcd, the API server and the controller manager are real. A stand-in replaces the scheduler, the
// kubelet and cluster DNS: it runs each pod as a process with its own root directory and network namespace.
// node-exporter and Alertmanager are the programs that are installed on the machine, and kube-state-metrics is a stand-in.
//
// This package is not meant for embedders.
package charttest
