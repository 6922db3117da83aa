// Package migrate implements the commands that move data between Strandline and other systems: Import, Copy,
// CompareQueries and CompareSamples. Package main only parses their flags. Errors name those flags.
//
// An import reads a source, passes its samples through importplan.Pipeline, and sends them with package transfer:
//
//	a file                       filedata, or the parsers of server/ingest
//	a Prometheus data directory  promdata
//	a bucket of Thanos or Mimir  bucketdata
//	another server               remotedata
//
// Copy and CompareSamples read both servers with remotedata, and pair their samples with samplediff. Copy passes the
// source through importplan.Pipeline, and sends the missing samples with remotewrite.
// All requests to servers use package client.
//
// An operation prints only to its Console, and its goroutines have ended when it returns. An import records its
// progress in the user's cache directory.
package migrate
