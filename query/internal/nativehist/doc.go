// Package nativehist implements arithmetic on native histograms for the columnar engine, aggregation
// push-down and live queries.
//
// Results equal those of Prometheus' FloatHistogram, bit for bit. Histograms with the same schema, zero
// threshold and custom bounds are combined a span at a time, without allocating once buffers have
// grown. All other cases use the methods of FloatHistogram.
//
// Values are not safe for concurrent use. Inputs are copied, except for custom bounds, which are
// immutable. The package does not access storage.
package nativehist
