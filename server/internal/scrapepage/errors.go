package scrapepage

import "errors"

// The texts of these errors are the same as in Prometheus, because users search for them.
var (
	// ErrBodySize means that the decompressed response has reached body_size_limit.
	ErrBodySize = errors.New("body size limit exceeded")
	// ErrSampleLimit means that more than sample_limit samples remain after relabeling.
	ErrSampleLimit = errors.New("sample limit exceeded")
	// ErrBucketLimit means that a native histogram cannot be reduced to native_histogram_bucket_limit.
	ErrBucketLimit = errors.New("histogram bucket limit exceeded")
	// ErrLabelLimit means that a series exceeds label_limit, label_name_length_limit or label_value_length_limit.
	ErrLabelLimit = errors.New("limit exceeded")
)

// errDiffersFromText is the error for Response.ReplacesText. In OpenMetrics, the totals end in _gcount and _gsum.
var errDiffersFromText = errors.New("a gauge histogram has different series in protobuf and in text; set scrape_protocols")
