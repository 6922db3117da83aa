// Package app runs a complete Strandline server. It adds the settings, clustering, collection, forwarding, the standby,
// access control and administration to the storage, queries, rules, HTTP API and web UI that every server has.
//
// Most programs should use package [github.com/strandline-db/strandline/cmd/strandline/embedded], which has only the
// latter and is less than half the size.
//
// [Start] embeds the complete server in another program. It stores the program's metrics, and returns a [Server] with the
// database, the query engine, live queries and an http.Handler. [Run] runs the same server on its own port until a
// context is canceled, as strandline serve does.
//
// Startup has four steps, which run in app.go lists in order:
//
//  1. Load the settings and create the logger and the metrics registry (environment.go).
//  2. Listen for HTTP requests (frontend.go). Health checks and /metrics work from here on.
//  3. Open the storage engine and start the cluster node (storage.go). Writes are accepted while the
//     WAL is being replayed.
//  4. Start the features that need the open storage, and mount their routes. features.go lists them, including
//     those of the shared wiring in cmd/strandline/internal/wiring.
//
// Features learn about a cluster, and about their role in a standby pair, through the node. It is standalone (node.go) or a
// member of a cluster (clusternode.go).
//
// The package does not handle signals or exit the process. Unless [Config.OwnsProcess] is set, it changes no
// process-wide setting. A process can run several servers concurrently if each has its own data directory.
package app
