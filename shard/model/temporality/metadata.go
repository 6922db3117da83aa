package temporality

import "strings"

const (
	// DeltaType is the type in appended metadata that declares deltas. It is reported as UnknownType.
	DeltaType = "delta"
	// UnknownType is the type that Prometheus reports for deltas and for untyped metrics.
	UnknownType = "unknown"
)

const (
	deltaSuffix   = " (delta temporality)"
	untypedSuffix = " (untyped sender)"
)

// DeltaKey returns the name of the entry that records deltas of a metric.
//
// A request for the metadata of that name returns all entries of the metric as they are stored.
// For DeltaKey(""), it returns the delta entries of all metrics.
func DeltaKey(metric string) string { return metric + deltaSuffix }

// UntypedKey returns the name of the entry that records an untyped sender of a metric.
func UntypedKey(metric string) string { return metric + untypedSuffix }

// IsDeltaKey reports whether a name is a result of DeltaKey.
func IsDeltaKey(name string) bool { return strings.HasSuffix(name, deltaSuffix) }

// Metric returns the metric that the entry with a name describes.
func Metric(name string) string {
	if metric, found := strings.CutSuffix(name, deltaSuffix); found {
		return metric
	}
	return strings.TrimSuffix(name, untypedSuffix)
}

// HistogramFamily returns the name of the classic histogram that a metric may be a part of.
func HistogramFamily(metric string) (family string, found bool) {
	for _, suffix := range [...]string{"_bucket", "_sum", "_count"} {
		if family, found := strings.CutSuffix(metric, suffix); found {
			return family, true
		}
	}
	return "", false
}
