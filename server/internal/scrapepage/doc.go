// Package scrapepage turns the responses of scrape targets into write batches, with the same results as Prometheus.
//
// A [Page] remembers the lines of a target's last response: the length and a seeded 96-bit hash of each line's name and
// labels, and its series or that relabeling drops it (lines.go). A response takes these steps:
//
//  1. It is decompressed and limited (body.go), and passes through a small buffer (stream.go).
//  2. For a known line, only the value and the timestamp are parsed (value.go). Any other line goes to Prometheus' parser
//     (parse.go), and its labels are relabeled once (labels.go).
//  3. The limits of the job apply to each sample (samples.go), and the samples are collected in a [Result].
//  4. [Table.Resolve] drops duplicates and adds stale markers (series.go). The [Batch] refers to each series with a
//     model.SeriesRef that has its number, so that the storage need not look it up (batch.go).
//
// Protobuf passes through the buffer one metric family at a time (protobuf.go). Metrics whose series are all known are decoded
// directly (protowire.go, protometric.go), and found by the same text as in Prometheus' parser (prototext.go). That parser
// handles the others, and all histograms of a job that stores native ones.
//
// Samples have the start timestamps that the response declares, as in Prometheus with st-storage. The _created lines of
// OpenMetrics are remembered like dropped lines (created.go).
//
// Text whose classic histograms are converted is read completely before it is parsed. So is the rest of a text response after
// a line that cannot be parsed separately, such as one that is longer than the buffer.
//
// A batch also has the key of each series, because the stages of the write path and remote shards require it. Between
// scrapes, series share their labels (keys.go). Deletes, splits and evictions invalidate nothing here, because
// the storage validates each number.
//
// The results differ from those of Prometheus in five ways:
//
//   - A scrape that fails while it is parsed marks all series stale, including those that precede the error.
//   - The new lines of such a scrape are forgotten, so scrape_series_added counts them again.
//   - Samples that are out of order are kept, because the storage accepts them.
//   - A _created line must have the name of its family, and may precede its samples. A start that cannot be real is ignored.
//   - A converted histogram has the timestamp of its _created line, as in Prometheus without st-storage.
//
// The package performs no I/O except for reading the body. A Pool and a Metadata are safe for concurrent use. A Page and
// its Result belong to one goroutine, and the caller must serialize the use of a Table and its lists.
package scrapepage
