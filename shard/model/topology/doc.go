// Package topology defines what a feature of the server knows about the process that it runs in: whether there are other
// nodes, who may do which work, and when this node has the data of the others.
//
// A feature receives a [Node], and needs no other interface or callback to run in a cluster or on a standby. [Standalone]
// is the Node of a single server. The Node of a cluster is in cmd/strandline/app, because it combines the cluster, the
// assignment of work and the role in a standby pair. Package topologytest has one for tests.
package topology
