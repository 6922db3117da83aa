package openmetrics

// The flags of nameBytes.
const (
	inLabelName = 1 << iota
	inMetricName
)

// nameBytes has the kinds of unquoted names that can contain each byte. It is never modified.
var nameBytes = func() (flags [256]uint8) {
	for _, c := range []byte("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") {
		flags[c] = inLabelName | inMetricName
	}
	flags[':'] = inMetricName
	return flags
}()

func nameSize(text string, kind uint8) (size int) {
	if text != "" && text[0]-'0' <= 9 {
		return 0
	}
	for size < len(text) && nameBytes[text[size]]&kind != 0 {
		size++
	}
	return size
}

// MetricNameSize returns the length of the unquoted metric name at the start of a text, or 0 if there is none.
func MetricNameSize(text string) int { return nameSize(text, inMetricName) }

// LabelNameSize is like MetricNameSize for a label name, which cannot have colons.
func LabelNameSize(text string) int { return nameSize(text, inLabelName) }

// IsMetricName reports whether a metric name needs no quotes.
func IsMetricName(name string) bool { return name != "" && MetricNameSize(name) == len(name) }

// IsLabelName reports whether a label name needs no quotes.
func IsLabelName(name string) bool { return name != "" && LabelNameSize(name) == len(name) }
