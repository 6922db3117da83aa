// Package rollup reduces float samples to the few that determine the results of aligned queries.
//
// Time is divided into buckets that end at the lines of a grid. A bucket that ends at L contains the
// samples in (L-grid, L]. Its rollup keeps these real samples, and counts the ones that it drops:
//
//   - the first sample, and the first sample after L-5m;
//   - all samples of the last minute, and at least the last two;
//   - stale markers, with two samples before and one after;
//   - both sides of every gap, and of every change between NaN and a number;
//   - both sides of every counter reset, unless the bucket looks like a gauge;
//   - the minimum and maximum of the bucket, and of its last five minutes.
//
// A window that ends on a line, and that starts on a line, up to a minute before one or five minutes
// before one, therefore has the same first and last sample, sample count, resets and extremes in the
// rollup as in the raw data. That includes Grafana's $__rate_interval, which is the step plus one
// scrape interval. Metric names and types are never consulted.
//
// A [Table] is the rollup of some chunks of a block. It has one row per bucket, in columns that a query can decode
// selectively, and shares its timestamps with other series. It keeps all samples of a bucket with a counter reset or a
// stale marker, and needs none for a gap. A [Series] lists the kept samples instead.
//
// An [Interval] is a Series that has replaced the raw samples, and a [Spreader] estimates the samples
// that it has dropped. See ../../DOWNSAMPLING.md.
//
// FORMAT.md describes the encodings. The types of this package are not safe for concurrent use.
package rollup
