// Package app runs a complete Strandline server: storage, optional clustering, the query engine,
// rules, live queries, the HTTP API and the web UI. The strandline serve command is a thin wrapper
// around [Run], and other programs can call it in the same way.
//
// Startup has four steps, which Run lists in order:
//
//  1. Load the settings and create the logger and the metrics registry (environment.go).
//  2. Listen for HTTP requests (frontend.go). Health checks and /metrics work from here on.
//  3. Open the storage engine and start the cluster node (storage.go). Writes are accepted while the
//     WAL is being replayed.
//  4. Start the features that need the open storage, and mount their routes. services.go lists them and
//     has the steps of the shutdown. feature.go has their interface; each feature starts its own tasks.
//
// The package does not handle signals or exit the process, and it leaves the Go runtime's settings
// alone unless [Config.OwnsProcess] is set. A process can run several servers concurrently if each
// has its own data directory and listen address.
package app
