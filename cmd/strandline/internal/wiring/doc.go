// Package wiring connects the components that every Strandline server has: the storage engine, PromQL, live queries, rules,
// SLOs, dashboards, the HTTP API and the web UI. Package embedded runs them as they are. Package app adds the settings,
// clustering, collection and its other features.
//
// A program lists its features once, in [Options], and supplies the topology.Node through which they all learn about a cluster or
// a standby. It creates a [Core] and calls its methods in this order:
//
//  1. NewServer, and Serve for each listener (frontend.go). Health checks and /metrics work from here on.
//  2. StartEngine, StartIngest and MountWrites. Writes are accepted while the WAL is being replayed.
//  3. StartQueries, Start and Mount, once the storage is open (core.go).
//  4. Shutdown, or ShutdownServer and Close after a failure.
//
// The package sets only the options that connect one component to another. The program supplies limits and other plain values,
// as arguments of these steps and as fields of the features. Each has the default of its component.
//
// Everything that this package imports is linked into each program that uses package embedded, so it must not import
// cluster, server/config, server/collect, server/otlp or server/tracing. TestDependencies in that package enforces this.
package wiring
