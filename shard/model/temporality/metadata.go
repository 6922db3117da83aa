package temporality

import (
	"strings"

	"github.com/strandline-db/strandline/shard/model/metaowner"
)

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
// A request for the metadata of that name returns all entries of the metric that the client can read, as they are stored.
// For DeltaKey(""), it returns the delta entries of all metrics.
func DeltaKey(metric string) string { return metric + deltaSuffix }

// UntypedKey returns the name of the entry that records an untyped sender of a metric.
func UntypedKey(metric string) string { return metric + untypedSuffix }

// IsDeltaKey reports whether a name is a result of DeltaKey.
func IsDeltaKey(name string) bool { return strings.HasSuffix(name, deltaSuffix) }

// IsUntypedKey reports whether a name is a result of UntypedKey.
func IsUntypedKey(name string) bool { return strings.HasSuffix(name, untypedSuffix) }

// Split returns the metric that the entry with a name describes, its owner, and the suffix of DeltaKey or UntypedKey, if any.
func Split(name string) (metric string, owner metaowner.Owner, suffix string) {
	switch {
	case IsDeltaKey(name):
		suffix = deltaSuffix
	case IsUntypedKey(name):
		suffix = untypedSuffix
	}

	metric, owner = metaowner.Cut(strings.TrimSuffix(name, suffix))
	return metric, owner, suffix
}

// Metric returns the metric that the entry with a name describes.
func Metric(name string) string {
	metric, _, _ := Split(name)
	return metric
}

// FamilySuffixes returns what the series of a metric family of a type can append to its name.
func FamilySuffixes(kind string) []string {
	switch kind {
	case "counter":
		return []string{"", "_total"}
	case "histogram", "gaugehistogram", "summary":
		return []string{"", "_bucket", "_sum", "_count", "_gsum", "_gcount"}
	case "info":
		return []string{"", "_info"}
	}
	return []string{""}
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
