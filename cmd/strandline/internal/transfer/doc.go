// Package transfer sends samples from another source to a running server.
//
// A source is a list of parts, such as a Prometheus block or a time window. Each part is read and
// acknowledged as a whole. Run reads the parts in order and records the completed ones, so that an
// interrupted run can resume. A Stream is a source whose parts are not known in advance, such as a file.
// A Filter can change or omit samples before they are sent. With one, a resumed run repeats the completed parts that
// overlap in time with the remaining ones.
//
// A Sender combines batches into requests, and keeps several in flight through a remotewrite.Importer. All samples of a
// series use the same lane in order, so the later of two values with the same timestamp wins, as it does within one request.
//
// A batch is used until Send returns. Send and Flush must be called from one goroutine. Close waits
// for the Sender's own goroutines.
//
// This package is not meant for embedders.
package transfer
